// Tests real Java clients, over HTTP and over gRPC, whose directory fails or whose password is set again.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { becomes } from "../console/until.mjs";
import { TTL, asAdmin, healthyPorts, permit, restart, startMembers, startNode } from "./nodes.mjs";
import { startDirectory } from "./slapd.mjs";

// A client looks at its token every 5 s, and may only renew it in the last 15th of its life.
const TTL_S = 120;
const VERSIONS = ["1.4.8", "2.5.1", "3.0.3"];

function startWorker(t, node, version, ...more) {
  const built = `${process.env.JAVA_CLIENTS}-${version}`;
  // On two cores, the configuration client of 3.0.3 never renews a token, also that of a local user.
  const child = spawn(process.env.JAVA, [
    "-XX:ActiveProcessorCount=4", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    `-Duser.home=${node.home}/${version}`, `-Dnacos.server.grpc.port.offset=${node.grpcPort - node.port}`,
    "-cp", `${built}/classes:${readFileSync(`${built}/classpath`, "utf8")}`, "nacre.interop.Worker", node.address, "bob", "secret-of-bob", ...more,
  ], { stdio: ["ignore", "pipe", "pipe"] });
  t.signal.addEventListener("abort", () => child.kill("SIGKILL"));
  const worker = { child, version, printed: "", logged: "" };
  child.stderr.on("data", (text) => (worker.logged += text));
  child.stdout.on("data", (text) => (worker.printed += text));
  return worker;
}

test("Java clients log in through LDAP, and keep working while it hangs and while it is stopped", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, { ...directory.properties, [TTL]: TTL_S });
  await permit(node, "shop");
  const workers = [];
  for (const version of VERSIONS) {
    workers.push(startWorker(t, node, version));
    await becomes(() => workers.at(-1).printed.includes("ok\n"), true);
  }
  for (const fault of ["hang", "stop"]) {
    await directory[fault]();
    await sleep((TTL_S + 5) * 1_000);
    for (const worker of workers) {
      assert.equal(worker.child.exitCode, null, `${worker.version}, ${fault}: ${worker.printed.replaceAll("ok\n", "")}${worker.logged}`);
      worker.printed = "";
      await becomes(() => worker.printed.includes("ok\n"), true);
    }
  }
  await directory.start();
  directory.remove("bob");
  await becomes(() => workers.map(({ child }) => child.exitCode), [1, 1, 1]);
});

test("Java clients whose tokens have expired in an outage keep their instances over a restart of the node", async (t) => {
  const directory = await startDirectory(t);
  const properties = { ...directory.properties, [TTL]: 20 };
  const node = await startNode(t, properties);
  await permit(node, "shop");
  for (const [index, version] of VERSIONS.entries()) {
    startWorker(t, node, version, index + 1);
    await becomes(async () => (await healthyPorts(node, "idle")).length, index + 1);
  }
  await directory.stop();
  // The tokens expire after the first restart, so the clients connect without a valid one after the second.
  for (const seconds of [25, 45]) {
    await restart(node, properties);
    await sleep(seconds * 1_000);
    assert.deepEqual(await healthyPorts(node, "idle"), [1, 2, 3]);
  }
});

for (const size of [1, 3]) {
  test(`old Java clients at ${size} nodes keep working while a script sets their password again`, async (t) => {
    const nodes = size === 1 ? [await startNode(t, {})] : await startMembers(t, {});
    await asAdmin(nodes[0], "POST auth/users", { username: "bob", password: "secret-of-bob" });
    await asAdmin(nodes[0], "POST auth/roles", { username: "bob", role: "shop" });
    await permit(nodes[0], "shop");
    const workers = [];
    for (const [index, version] of ["1.4.8", "2.0.4"].entries()) {
      startWorker(t, nodes.at(-index), version, index + 1);
      await becomes(() => healthyPorts(nodes[0], "idle"), [1, 2].slice(0, index + 1));
      workers.push(startWorker(t, nodes.at(-index), version));
      await becomes(() => workers.at(-1).printed.includes("ok\n"), true);
    }
    const setPassword = async (node, newPassword) =>
      assert.equal((await asAdmin(node, "PUT auth/users", { username: "bob", newPassword })).status, 200);
    for (let round = 0; round < 10; round++) {
      await Promise.all(nodes.map((node) => setPassword(node, "secret-of-bob")));
      await sleep(2_000);
      for (const node of nodes) assert.deepEqual(await healthyPorts(node, "idle"), [1, 2]);
    }
    assert.deepEqual(workers.map(({ child }) => child.exitCode), [null, null]);
    await setPassword(nodes[0], "another-secret");
    await becomes(() => workers.map(({ child }) => child.exitCode), [1, 1]);
  });
}
