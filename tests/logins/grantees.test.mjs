// Tests to whom the roles belong that an admin has granted to a name in a directory.
import assert from "node:assert/strict";
import { test } from "node:test";
import { assertUsable, openBrowser, openTab } from "../console/browser.mjs";
import { becomes } from "../console/until.mjs";
import { ADMIN_PASSWORD, asAdmin, logIn, permit, reads, restart, send, startMembers, startNode } from "./nodes.mjs";
import { dnOf, groupOf, startDirectory } from "./slapd.mjs";

const GRANT = { role: "operators", username: "LDAP_eve" };

/** Lets `eve` read by a granted role, and returns a login with it. */
async function grant(node) {
  await logIn(node, "eve");
  assert.equal((await asAdmin(node, "POST auth/roles", GRANT)).status, 200);
  await permit(node, "operators");
  return logIn(node, "eve");
}

function replace(directory, password) {
  directory.remove("eve");
  directory.add("eve");
  directory.change(dnOf("eve"), "replace", "userPassword", password);
}

const readsWith = async (node, password) => reads(node, await logIn(node, "eve", password));
const alerts = async (node) => JSON.stringify((await asAdmin(node, "GET status")).nodeAlerts);

test("a newcomer has the roles of its groups, and each granted one only after a confirmation", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, directory.properties);
  await permit(node, "shop");
  await grant(node);
  replace(directory, "of-a-newcomer");
  assert.equal(await readsWith(node, "of-a-newcomer"), 403);
  await becomes(async () => (await alerts(node)).includes("LDAP_eve"), true);
  await logIn(node, "joe");
  await asAdmin(node, "POST auth/roles", { ...GRANT, username: "LDAP_joe" });
  directory.remove("joe");
  directory.add("joe");
  directory.change(dnOf("joe"), "replace", "userPassword", "of-another");
  await logIn(node, "joe", "of-another");
  await becomes(async () => (await alerts(node)).includes("LDAP_joe"), true);
  await asAdmin(node, "DELETE auth/users", { username: "LDAP_joe" });
  await becomes(async () => (await alerts(node)).includes("LDAP_joe"), false);
  assert.doesNotMatch(JSON.stringify(await send(node, "GET status", await logIn(node, "bob"))), /LDAP_eve/);
  await asAdmin(node, "POST auth/roles", { ...GRANT, role: "guests" });
  await restart(node, directory.properties);
  replace(directory, "of-a-newcomer");
  assert.equal(await readsWith(node, "of-a-newcomer"), 403, "neither another role nor another id confirms it");
  directory.change(groupOf("shop"), "add", "member", dnOf("eve"));
  assert.equal(await readsWith(node, "of-a-newcomer"), 200);
  directory.change(groupOf("shop"), "delete", "member", dnOf("eve"));
  const login = await logIn(node, "eve", "of-a-newcomer");
  assert.equal(await reads(node, login), 403);
  await asAdmin(node, "POST auth/roles", GRANT);
  assert.equal(await reads(node, login), 200);
  await becomes(() => alerts(node), "[]");
});

test("the latest password keeps roles and tokens in a rebuilt directory, also after a restart", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, directory.properties);
  await grant(node);
  const long = "x".repeat(80);
  directory.change(dnOf("eve"), "replace", "userPassword", `${long}1`);
  const login = await logIn(node, "eve", `${long}1`);
  await restart(node, directory.properties);
  replace(directory, `${long}1`);
  assert.deepEqual([await readsWith(node, `${long}1`), await reads(node, login)], [200, 200]);
  await directory.stop();
  await restart(node, directory.properties);
  assert.equal((await logIn(node, "eve", `${long}1`)).status, 503, "the hash logs nobody in");
  await directory.start();
  replace(directory, `${long}2`);
  await becomes(async () => (await logIn(node, "eve", `${long}2`)).status, 200);
  assert.equal(await readsWith(node, `${long}2`), 403);
});

test("all members know the password and the unconfirmed roles", async (t) => {
  const directory = await startDirectory(t);
  const [first, second, third] = await startMembers(t, directory.properties);
  await grant(first);
  replace(directory, "secret-of-eve");
  assert.equal(await readsWith(second, "secret-of-eve"), 200);
  replace(directory, "of-a-newcomer");
  assert.deepEqual([await readsWith(third, "of-a-newcomer"), await readsWith(first, "of-a-newcomer")], [403, 403]);
  await asAdmin(second, "DELETE auth/roles", GRANT);
  await becomes(() => alerts(third), "[]");
});

test("an admin confirms a role in the console", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, directory.properties);
  await grant(node);
  replace(directory, "of-a-newcomer");
  const login = await logIn(node, "eve", "of-a-newcomer");
  const browser = await openBrowser();
  t.after(() => browser.close());
  const tab = await openTab(browser);
  await tab.goto(`${node.url}access?part=roles`);
  await tab.getByLabel("User").fill("nacos");
  await tab.getByLabel("Password").fill(ADMIN_PASSWORD);
  await tab.keyboard.press("Enter");
  const row = tab.getByRole("row", { name: "operators LDAP_eve Unconfirmed" });
  await row.waitFor();
  await assertUsable(tab);
  await row.getByRole("button", { name: "Confirm …" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Confirm", exact: true }).click();
  await becomes(() => reads(node, login), 200);
});
