// Runs a nacre process with its own home folder, and sends requests to its API.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, open, readFile, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { becomes } from "./until.mjs";

const HOST = "127.0.0.1";
const READY_PAUSE_MS = 50;
/** The number of bytes at the beginning of the log that a test leaves undamaged. */
const KEPT_BYTES = 4_000;

/** Starts a server with an empty home folder on a free port. It gets the `flags` and the environment `variables`. */
export async function startServer(flags = [], variables = {}) {
  const home = await mkdtemp(join(tmpdir(), "nacre-console-"));
  for (let attempt = 0; attempt < 10; attempt++) {
    // The system uses higher ports for outgoing connections, so this port is still free after a restart.
    const server = new Server(home, 20_000 + Math.floor(Math.random() * 10_000), flags, variables);
    if (await server.start()) return server;
  }
  throw new Error(`the server does not start:\n${await readFile(join(home, "server.log"), "utf8")}`);
}

/** Starts a cluster with this number of nodes. Each gets the environment `variables`. */
export async function startCluster(size, variables = {}) {
  const first = 20_000 + Math.floor(Math.random() * 10_000);
  const ports = Array.from({ length: size }, (_, number) => first + number);
  const flags = ports.flatMap((port) => ["--member", `${HOST}:${port}`]);
  const home = () => mkdtemp(join(tmpdir(), "nacre-console-"));
  const servers = await Promise.all(ports.map(async (port) => new Server(await home(), port, flags, variables)));
  const started = await Promise.all(servers.map((server) => server.start()));
  if (!started.every(Boolean)) throw new Error("a port is taken");
  const ask = async ({ url }) => (await fetch(`${url}v1/core/cluster/settled`)).text();
  await becomes(() => Promise.all(servers.map(ask)), servers.map(() => "OK"));
  return servers;
}

class Server {
  #process = null;

  constructor(home, port, flags, variables = {}) {
    this.home = home;
    this.port = port;
    this.grpcPort = port - 10_000;
    this.flags = flags;
    this.variables = variables;
    this.address = `${HOST}:${port}`;
    this.url = `http://${this.address}/nacos/`;
  }

  /** Starts the process and waits until it is ready. Returns false if the process ended because its port was taken. */
  async start() {
    const log = await open(join(this.home, "server.log"), "a");
    const flags = ["--home", this.home, "--port", this.port, "--bind", HOST, ...this.flags];
    // Tests register instances at made-up addresses, and no packet may leave this machine.
    const env = { ...process.env, ...this.variables, NACRE_GRPC_PORT: this.grpcPort, NACRE_HEALTH_ALLOW_NETWORKS: "127.0.0.0/8,::1" };
    const started = spawn(process.env.SERVER_BIN, flags, { env, stdio: ["ignore", log.fd, log.fd] });
    this.#process = started;
    await log.close();
    while (started.exitCode === null) {
      if (await this.#isReady()) return true;
      await sleep(READY_PAUSE_MS);
    }
    return false;
  }

  async #isReady() {
    try {
      return (await fetch(`${this.url}v1/console/health/readiness`)).ok;
    } catch {
      return false;
    }
  }

  /** Kills the process, as in a crash. */
  async kill() {
    if (this.#process.exitCode !== null || this.#process.signalCode !== null) return;
    const ended = once(this.#process, "exit");
    this.#process.kill("SIGKILL");
    await ended;
  }

  /**
   * Overwrites the log except for its beginning. A smaller part might only contain rows that the store has written again
   * since.
   */
  async damage() {
    const data = join(this.home, "data");
    const [generation] = (await readdir(data, { withFileTypes: true })).filter((entry) => entry.isDirectory());
    const file = await open(join(data, generation.name, "db"), "r+");
    const { size } = await file.stat();
    await file.write(Buffer.alloc(size - KEPT_BYTES, 7), 0, size - KEPT_BYTES, KEPT_BYTES);
    await file.close();
  }

  /** Stops the process and deletes its home folder. */
  async remove() {
    await this.kill();
    await rm(this.home, { recursive: true });
  }

  /** Sends a request to `v1/PATH` with parameters in the query, as clients do. Returns the text of the answer. */
  async call(method, path, parameters = {}, headers = {}) {
    const answer = await fetch(`${this.url}v1/${path}?${new URLSearchParams(parameters)}`, { method, headers });
    const text = await answer.text();
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
    return text;
  }

  /** The instances of a service as the API shows them. */
  async instances(serviceName, groupName = "DEFAULT_GROUP") {
    return JSON.parse(await this.call("GET", "ns/instance/list", { serviceName, groupName })).hosts;
  }

  /** Creates many services whose instances stay without beats. */
  async load({ services, instances, namespace = "public" }) {
    const amount = ["--services", services, "--instances", instances, "--namespace", namespace];
    const once = ["--scenario", "list", "--count", 1, "--keep"];
    await promisify(execFile)(process.env.SERVER_BIN, ["load", "--server", this.url, ...amount, ...once]);
  }
}
