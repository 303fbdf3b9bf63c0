// Starts nodes with logins, and talks to them.
import { execFile } from "node:child_process";
import { readFile, readdir } from "node:fs/promises";
import { join } from "node:path";
import { startCluster, startServer } from "../console/server.mjs";
import { becomes } from "../console/until.mjs";

export const ADMIN_PASSWORD = "correct-horse-battery";
export const TTL = "nacos.core.auth.default.token.expire.seconds";
const LOGINS = { "nacos.core.auth.enabled": true, "nacre.auth.admin.password": ADMIN_PASSWORD };

export const variables = (properties) =>
  Object.fromEntries(Object.entries({ ...LOGINS, ...properties }).map(([name, value]) => [name.toUpperCase().replace(/[.-]/g, "_"), value]));

export async function startNode(t, properties) {
  const node = await startServer([], variables(properties));
  t.after(() => node.remove());
  return node;
}

export async function startMembers(t, properties) {
  const members = await startCluster(3, variables({
    "nacos.core.auth.default.token.secret.key": btoa("a key that these three members share"),
    "nacos.core.auth.server.identity.key": "member",
    "nacos.core.auth.server.identity.value": "a-value-that-they-share",
    ...properties,
  }));
  t.after(() => Promise.all(members.map((member) => member.remove())));
  await becomes(async () => (await logIn(members[0], "nacos", ADMIN_PASSWORD)).status, 200);
  return members;
}

export async function restart(node, properties) {
  await node.kill();
  node.variables = variables(properties);
  if (!(await node.start())) throw new Error(await logs(node));
}

/** Returns the status and the fields of the answer to `METHOD PATH`. */
export async function send(node, request, parameters) {
  const [method, path] = request.split(" ");
  const answer = await fetch(`${node.url}v1/${path}?${new URLSearchParams(parameters)}`, { method });
  const text = await answer.text();
  return { ...(text.startsWith("{") ? JSON.parse(text) : { text }), status: answer.status };
}

export const logIn = (node, username, password = `secret-of-${username}`) => send(node, "POST auth/login", { username, password });

export const asAdmin = async (node, request, parameters) =>
  send(node, request, { accessToken: (await logIn(node, "nacos", ADMIN_PASSWORD)).accessToken, ...parameters });

export const permit = (node, role) => asAdmin(node, "POST auth/permissions", { role, resource: ":*:*", action: "rw" });

export const rolesOf = async (node, username) =>
  (await asAdmin(node, "GET auth/roles", { username, pageNo: 1, pageSize: 99 })).pageItems.map(({ role }) => role);

export const healthyPorts = async (node, serviceName) =>
  (await asAdmin(node, "GET ns/instance/list", { serviceName })).hosts.filter(({ healthy }) => healthy).map(({ port }) => port).sort();

/** Returns the status with which the token of a login reads a service. */
export const reads = async (node, { accessToken }) => (await send(node, "GET ns/instance/list", { serviceName: "a", accessToken })).status;

/** Runs `nacre user ...`. `input` gets what it has printed so far, and may return a line for it. */
export function user(node, words, properties, input = () => "") {
  return new Promise((resolve) => {
    const options = { env: variables(properties), timeout: 60_000 };
    const child = execFile(process.env.SERVER_BIN, ["user", ...words, "--home", node.home], options, (error, out, err) =>
      resolve({ code: error ? error.code : 0, text: out + err }));
    let printed = "";
    const offer = async (more) => {
      const line = await input((printed += more));
      if (line !== undefined && child.stdin.writable) child.stdin.on("error", () => {}).end(`${line}\n`);
    };
    child.stdout.on("data", offer);
    offer("");
  });
}

/** Returns the text of all logs of a node. */
export async function logs(node) {
  const names = (await readdir(node.home, { recursive: true })).filter((name) => name.endsWith(".log"));
  return (await Promise.all(names.map((name) => readFile(join(node.home, name), "utf8")))).join("");
}
