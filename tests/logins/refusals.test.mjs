// Tests that a directory which refuses something still counts as working, and that whoever it refuses is out.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { becomes } from "../console/until.mjs";
import { TTL, asAdmin, healthyPorts, logIn, logs, permit, restart, send, startMembers, startNode, user } from "./nodes.mjs";
import { dnOf, startDirectory, startRelay } from "./slapd.mjs";

const URL_KEY = "nacos.core.auth.ldap.url";
const PATTERN = { "nacos.core.auth.ldap.password": "", "nacos.core.auth.ldap.userdn": dnOf("{0}") };
// With this life of tokens, a node probes every 2 s, and asks again about a password after 4 s.
const HASTE = { [TTL]: 4, "nacre.journal.outage-ms": 3_000 };
const BOB = { username: "bob", password: "secret-of-bob" };
// These are the tags of the messages that end a bind and a search.
const BIND = 0x61;
const SEARCH = 0x65;

/** Returns the position of the result code of such a message, or -1. */
const codeAt = (piece, tag) => piece.findIndex((_, at) => piece[at - 4] === tag && piece[at - 2] === 0x0a && piece[at - 1] === 1);

function withCode(piece, tag, code) {
  if (codeAt(piece, tag) >= 0) piece[codeAt(piece, tag)] = code;
  return piece;
}

const looksUp = async (node) => (await send(node, "GET ns/instance/list", { serviceName: "a", ...BOB })).status;
const alerts = async (node) => (await asAdmin(node, "GET journal", { kind: "trouble" })).entries.map(({ name }) => name);

for (const rules of ["require strong", "require authc"]) {
  test(`a directory with "${rules}" raises no alert, and a deleted account is out`, async (t) => {
    const directory = await startDirectory(t, { rules });
    const node = await startNode(t, { ...directory.properties, ...PATTERN, ...HASTE });
    await permit(node, "shop");
    assert.equal(await looksUp(node), 200);
    await sleep(6_000);
    directory.remove("bob");
    await becomes(() => looksUp(node), 403);
    assert.deepEqual(await alerts(node), []);
  });
}

test("only busy and unavailable are answers to the probe that mean an outage", async (t) => {
  const directory = await startDirectory(t);
  let code;
  const url = await startRelay(t, directory, (piece) => withCode(piece, SEARCH, code));
  const properties = { ...directory.properties, ...PATTERN, [URL_KEY]: url };
  const node = await startNode(t, {});
  for (code of [0, 1, 8, 13, 32, 48, 50, 51, 52, 53, 80]) {
    const expected = code === 51 || code === 52 ? /search +FAILED/ : /give it with --stdin/;
    assert.match((await user(node, ["try", "bob"], properties)).text, expected, `code ${code}`);
  }
});

for (const code of [13, 52]) {
  test(`a directory that answers everything with code ${code} is down without a break, and then comes back`, async (t) => {
    const directory = await startDirectory(t);
    let isDown = false;
    // Binds are slow, so that one is on its way when the probe finds the outage.
    const failed = (piece) => sleep(codeAt(piece, BIND) < 0 ? 0 : 300, withCode(withCode(piece, BIND, code), SEARCH, code));
    const url = await startRelay(t, directory, (piece) => (isDown ? failed(piece) : piece));
    const node = await startNode(t, { ...directory.properties, ...PATTERN, ...HASTE, [URL_KEY]: url });
    await permit(node, "shop");
    assert.equal(await looksUp(node), 200);
    isDown = true;
    await becomes(async () => [(await logIn(node, "ann")).status, await looksUp(node), await alerts(node)], [503, 200, ["directory"]]);
    assert.doesNotMatch(await logs(node), /answers again/);
    directory.remove("bob");
    isDown = false;
    await becomes(() => looksUp(node), 403);
  });
}

for (const size of [1, 3]) {
  test(`at ${size} nodes, a heartbeat only pauses a timeout while a slow directory has not refused it`, async (t) => {
    const directory = await startDirectory(t);
    const isRefusal = (piece) => piece[codeAt(piece, BIND)] === 49;
    const url = await startRelay(t, directory, (piece) => sleep(isRefusal(piece) ? 10_000 : 0, piece));
    const properties = { ...directory.properties, [URL_KEY]: url, "nacos.core.auth.ldap.timeout": 20_000 };
    const nodes = size === 1 ? [await startNode(t, properties)] : await startMembers(t, properties);
    await permit(nodes[0], "shop");
    await logIn(nodes[0], "bob");
    const metadata = "preserved.heart.beat.timeout=99000,preserved.ip.delete.timeout=99000";
    const instance = { serviceName: "DEFAULT_GROUP@@a", ip: "127.0.0.1", port: 1, ...BOB };
    // Without a healthy instance, the protect threshold would show the other one as healthy.
    await send(nodes[0], "POST ns/instance", { ...instance, port: 2, metadata });
    assert.equal((await send(nodes[0], "POST ns/instance", instance)).status, 200);
    const lists = () => Promise.all(nodes.map((node) => healthyPorts(node, "a")));
    // The sender hangs up before each answer, and has several heartbeats on their way at once.
    const target = `${nodes[0].url}v1/ns/instance/beat?${new URLSearchParams({ ...instance, password: "outdated" })}`;
    await sleep(10_000);
    const timer = setInterval(() => fetch(target, { method: "PUT", signal: AbortSignal.timeout(2_000) }).catch(() => {}), 1_000);
    t.after(() => clearInterval(timer));
    await sleep(7_500);
    assert.deepEqual(await lists(), nodes.map(() => [1, 2]), "the timeout of 15 s is over, but the directory has not answered");
    // The refusal comes after 21 s. If any heartbeat counted, the instance would be healthy until 27 s or later.
    await sleep(8_500);
    assert.deepEqual(await lists(), nodes.map(() => [2]));
  });
}

test("the login of a person is never taken for the local user of that name", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, {});
  await asAdmin(node, "POST auth/users", { username: "ann", password: "of-the-local-ann" });
  await restart(node, directory.properties);
  const login = { username: "ann", password: "secret-of-ann", newPassword: "new", role: "shop" };
  for (const request of ["PUT auth/users", "DELETE auth/users", "POST auth/roles", "DELETE auth/roles"]) {
    assert.match((await send(node, request, login)).text, /unclear which account/, request);
  }
  assert.equal((await logIn(node, "ann", "of-the-local-ann")).username, "ann");
  const { accessToken } = await logIn(node, "ann");
  assert.equal((await send(node, "DELETE auth/users", { username: "ann", accessToken })).status, 200);
});
