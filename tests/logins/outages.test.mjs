// Tests that a directory which is down, slow or being restored costs no instance and locks nobody out.
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { becomes } from "../console/until.mjs";
import { TTL, healthyPorts, logIn, permit, reads, restart, send, startMembers, startNode } from "./nodes.mjs";
import { ENTRIES, dnOf, groupOf, startDirectory } from "./slapd.mjs";

const BOB = { username: "bob", password: "secret-of-bob" };
const at = (port) => ({ serviceName: "DEFAULT_GROUP@@a", ip: "127.0.0.1", port });

for (const [fault, size] of [["stop", 1], ["hang", 3]]) {
  test(`unchecked heartbeats keep their instances at ${size} restarted nodes after a ${fault} of the directory`, async (t) => {
    const directory = await startDirectory(t);
    const properties = { ...directory.properties, [TTL]: 5 };
    const nodes = size === 1 ? [await startNode(t, properties)] : await startMembers(t, properties);
    const [first] = nodes;
    await permit(first, "shop");
    const tokenOf = async (name) => ({ accessToken: (await logIn(first, name)).accessToken });
    // The sender at index N beats for port N + 1. Only the first two could be admitted.
    const senders = [BOB, await tokenOf("bob"), { ...BOB, username: "eve" }, await tokenOf("eve"), { ...BOB, username: "stranger" }, {}];
    for (const index of senders.keys()) assert.equal((await send(first, "POST ns/instance", { ...at(index + 1), ...BOB })).status, 200);
    const lists = () => Promise.all(nodes.map((node) => healthyPorts(node, "a")));
    await becomes(lists, nodes.map(() => [1, 2, 3, 4, 5, 6]));
    await directory[fault]();
    const beat = (port, sender) => send(first, "PUT ns/instance/beat", { ...at(port), ...sender, beat: JSON.stringify(at(port)) });
    await first.kill();
    await first.start();
    const timer = setInterval(() => senders.forEach((sender, index) => beat(index + 1, sender).catch(() => {})), 3_000);
    t.after(() => clearInterval(timer));
    await sleep(20_000);
    assert.deepEqual([(await beat(6, BOB)).status, (await beat(7, BOB)).status], [503, 503], "these neither heal nor register");
    await sleep(15_000);
    assert.deepEqual(await lists(), nodes.map(() => [1, 2]));
    await nodes.at(-1).kill();
    await nodes.at(-1).start();
    await sleep(20_000);
    assert.deepEqual(await lists(), nodes.map(() => [1, 2]));
    // With a working directory, an expired token keeps nothing.
    await directory.stop();
    await directory.start();
    await sleep(10_000);
    await becomes(lists, nodes.map(() => [1]));
  });
}

test("a refusal just before an outage costs no instance", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, { ...directory.properties, [TTL]: 4 });
  await permit(node, "shop");
  assert.equal((await send(node, "POST ns/instance", { ...at(1), ...BOB })).status, 200);
  const beat = async () => (await send(node, "PUT ns/instance/beat", { ...at(1), ...BOB })).status;
  directory.remove("bob");
  await becomes(beat, 403);
  await directory.stop();
  const timer = setInterval(() => beat().catch(() => {}), 1_000);
  t.after(() => clearInterval(timer));
  await sleep(20_000);
  assert.deepEqual([await beat(), await healthyPorts(node, "a")], [503, [1]]);
});

test("a directory that is restored step by step with new ids ends no token", async (t) => {
  const lost = await startDirectory(t);
  const node = await startNode(t, lost.properties);
  await permit(node, "shop");
  const login = await logIn(node, "bob");
  await lost.stop();
  assert.equal((await logIn(node, "ann")).status, 503);
  const directory = await startDirectory(t, { entries: ENTRIES.slice(0, 1) });
  assert.deepEqual([(await logIn(node, "ann")).status, (await logIn(node, "bob")).tokenTtl], [503, 300]);
  const isGroup = (entry) => entry.startsWith("dn: cn=");
  directory.apply(ENTRIES.slice(1).filter((entry) => !isGroup(entry)).join("\n\n"));
  await becomes(() => reads(node, login), 403);
  directory.apply(ENTRIES.filter(isGroup).join("\n\n"));
  await becomes(() => reads(node, login), 200);
  assert.deepEqual([(await logIn(node, "bob")).tokenTtl, await reads(node, login)], [18_000, 200]);
});

test("a second server with other ids ends only the tokens of those whose password or rights are new", async (t) => {
  const first = await startDirectory(t);
  const second = await startDirectory(t, { host: "127.0.0.2" });
  const urls = [first, second].map(({ properties }) => properties["nacos.core.auth.ldap.url"]);
  const node = await startNode(t, { ...first.properties, "nacos.core.auth.ldap.url": urls.join(",") });
  await permit(node, "shop");
  const logins = await Promise.all(["ann", "bob", "joe", "张三"].map((name) => logIn(node, name)));
  const statuses = () => Promise.all(logins.map((login) => reads(node, login)));
  second.change(dnOf("bob"), "replace", "userPassword", "of-another-bob");
  second.change(groupOf("admins"), "add", "member", dnOf("joe"));
  first.remove("张三");
  assert.equal((await logIn(node, "张三")).status, 403);
  // The node doesn't ask again about a refused password for 3 s.
  await sleep(3_000);
  await first.stop();
  for (const login of [["ANN", "secret-of-ann"], ["bob", "of-another-bob"], ["joe"], ["张三"]]) {
    assert.equal(await reads(node, await logIn(node, ...login)), 200);
  }
  assert.deepEqual(await statuses(), [200, 403, 403, 403]);
  await second.stop();
  await first.start();
  for (const name of ["ann", "bob", "joe"]) assert.equal((await logIn(node, name)).tokenTtl, 18_000);
  assert.deepEqual(await statuses(), [200, 403, 403, 403], "no ended token comes back");
});

test("a refused user is looked up again soon, also after a restart", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, directory.properties);
  await permit(node, "shop");
  const login = await logIn(node, "eve");
  await restart(node, directory.properties);
  await sleep(1_000);
  directory.change(groupOf("shop"), "add", "member", dnOf("eve"));
  await becomes(() => reads(node, login), 200);
});

test("each session has its full lifetime while the directory is slow", async (t) => {
  const directory = await startDirectory(t);
  const relay = net.createServer((near) => {
    near.on("error", () => {});
    setTimeout(() => near.pipe(net.connect(directory.port, "127.0.0.1").on("error", () => {})).pipe(near), 1_500);
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  t.after(() => relay.close());
  const node = await startNode(t, { ...directory.properties, "nacos.core.auth.ldap.url": `ldap://127.0.0.1:${relay.address().port}` });
  for (const round of ["first", "second"]) {
    const answer = await fetch(`${node.url}login`, { method: "POST", headers: { "Nacre-Console": "1" }, body: new URLSearchParams(BOB) });
    assert.match(answer.headers.get("set-cookie"), /Max-Age=18000;/, round);
  }
});
