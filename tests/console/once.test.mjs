// Tests that an action happens once, and that typed text outlasts the end of a login and a lost answer.
import assert from "node:assert/strict";
import { readFile, readdir } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { NARROW, accessibilityFaults } from "./browser.mjs";
import { Configurations, expectLosses, expectRefusals } from "./configurations.mjs";
import { PASSWORD, logIn, useConsole } from "./console.mjs";
import { STAYS_WITHOUT_BEATS } from "./data.mjs";
import { paste, publish, review, textOf } from "./editor.mjs";
import { connectClient } from "./grpc.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const api = () => new Configurations(console.server);
const button = (place, name) => place.getByRole("button", { name, exact: true }).first();
/** These requests change nothing, although their method is POST. */
const QUESTIONS = ["messages", "v1/cs/syntax", "v1/cs/plan", "v1/cs/values/review"];
const SERVICE = "service?serviceName=orders", CONFIGURATION = "configuration?dataId=a";
const NEW_PASSWORD = { "New password": PASSWORD, "Repeat": PASSWORD };

/**
 * Each button that changes something: the call that it makes, its page, and the steps up to it. A step is the name of a
 * button, or an object with the values of fields.
 */
const BUTTONS = [
  ["DELETE v1/cs/doubt", "namespaces", "All are back …", "Confirm"],
  ["DELETE v1/journal/outage", "", (tab) => tab.getByRole("button", { name: "Dismiss" }).nth(1).waitFor(), "Dismiss"],
  ["POST v1/console/namespaces", "namespaces", "New namespace", { Name: "shop" }, "Create"],
  ["PUT v1/console/namespaces", "namespaces", "Rename", { Name: "store" }, "Save"],
  ["POST v1/console/namespaces", "namespaces", "Add a name", { Name: "named" }, "Save"],
  ["DELETE v1/console/namespaces", "namespaces", "Delete", "Delete"],
  ["POST v1/ns/service", "services", "New service", { Service: "empty" }, "Create"],
  ["DELETE v1/ns/service", "service?serviceName=empty", "Delete …", "Delete"],
  ["PUT v1/ns/service", `${SERVICE}&part=settings`, "Edit", "Save"],
  ["PUT v1/ns/cluster", `${SERVICE}&part=settings`, (tab) => tab.locator("[data-opens^=cluster]").click(), "Save"],
  ["PATCH v1/ns/instance", SERVICE, "Edit", { Weight: "2" }, "Save"],
  ["DELETE v1/ns/instance/override", "instance?serviceName=connected&ip=127.0.0.1&port=1", "Reset …", "Reset"],
  ["PATCH v1/ns/instance", SERVICE, "Take offline", "Take offline"],
  ["PATCH v1/ns/instance", SERVICE, "Put online"],
  ["PATCH v1/ns/instance", null, "Undo"],
  ["POST v1/maintenances", SERVICE, "Take offline", (tab) => tab.getByLabel("until I put it online").check(), "Take offline"],
  ["DELETE v1/maintenances", "", "End the maintenance"],
  ["DELETE v1/ns/instance", SERVICE, "Edit", "Remove …", "Remove"],
  ["POST v1/ns/instance", SERVICE, "Add", { IP: "127.0.0.1", Port: "9" }, "Add"],
  ["PUT v1/ns/operator/switches", "switches", (tab) => tab.locator("[data-opens=switch-defaultCacheMillis]").click(), { Value: "4000" }, "Save"],
  ["PUT v1/ns/operator/switches", "switches", "Reset all …", "Reset all switches"],
  ["PUT v1/ns/operator/log", "switches", (tab) => tab.locator("[data-opens=log-naming]").first().click(), "Save"],
  ["PUT v1/core/ops/log", "switches", (tab) => tab.locator("[data-opens=log-core]").first().click(), "Save"],
  ["POST v1/cs/configs", "editor?dataId=a", (tab) => paste(tab, "new"), "Review and publish …", "Publish"],
  ["POST v1/cs/variants", "editor?dataId=a&start=tag_1", (tab) => paste(tab, "new"), "Review and publish …", "Publish as gray release"],
  ["DELETE v1/cs/variants", `${CONFIGURATION}&part=variants`, "Stop"],
  ["POST v1/cs/variants/promote", `${CONFIGURATION}&part=variants`, "Promote …", "Promote"],
  ["POST v1/cs/history/rollback", `${CONFIGURATION}&part=history`, "Restore the earlier version …", "Roll back"],
  ["POST v1/cs/change-sets", CONFIGURATION, "Clone", { "Data ID": "b" }, "Show the plan", "Apply"],
  ["POST v1/cs/change-sets", "configurations?part=change-sets", "Undo …", "Apply"],
  ["POST v1/cs/change-sets", "configurations", "Import", (tab) => tab.locator("[type=file]").setInputFiles(FILE), "Show the plan", "Apply"],
  ["DELETE v1/cs/configs", CONFIGURATION, "Delete …", "Delete"],
  ["DELETE v1/cs/configs", "configurations", (tab) => tab.getByLabel("Select c.txt").check(), "Delete …", "Delete"],
  ["POST v1/cs/values", "configurations?part=values", "New value", { Name: "v", Text: "1" }, "Save"],
  ["DELETE v1/cs/values", "configurations?part=values", "Delete …", "Delete"],
  ["POST v1/auth/users", "access", "New user", { User: "new", ...NEW_PASSWORD }, "Create"],
  ["PUT v1/auth/users", "access", (tab) => button(tab.getByRole("row", { name: /^new/ }), "New password").click(), NEW_PASSWORD, "Save"],
  ["POST v1/auth/roles", "access?part=roles", "Bind a role", { Role: "others", User: "new" }, "Bind"],
  ["POST v1/auth/permissions", "access?part=permissions", "Add a permission", { Role: "others", Namespace: "c:*:*" }, "Add"],
  ["DELETE v1/auth/permissions", "access?part=permissions", "Delete"],
  ["DELETE v1/auth/roles", "access?part=roles", "Unbind …", "Unbind"],
  ["DELETE v1/auth/users", "access", "Delete …", "Delete"],
  ["POST logout", "", "nacos", "Log out"],
  ["POST login", "", { User: "nacos", Password: PASSWORD }, "Log in"],
  ["PUT v1/auth/users", "", "nacos", NEW_PASSWORD, "Change password"],
];
const FILE = { name: "c.txt", mimeType: "text/plain", buffer: Buffer.from("c") };

/** Starts a server in which each list has a second row, which moves under the pointer when the first one goes. */
async function startWithRows(t) {
  const server = await console.startProtected({ NACRE_JOURNAL_OUTAGE_MS: "1000" });
  const configurations = new Configurations(server, server.headers);
  // A damaged store makes the node doubt its configurations.
  for (let number = 0; number < 100; number++) await configurations.publish(`lost-${number}`, `${number}`);
  await server.kill();
  await server.damage();
  await server.start();
  const register = (serviceName, port, metadata) => server.call("POST", "ns/instance", { serviceName, ip: "127.0.0.1", port, metadata });
  const short = "preserved.heart.beat.interval=500,preserved.heart.beat.timeout=1000,preserved.ip.delete.timeout=1000";
  for (const port of [1, 2, 3]) await register("orders", port, JSON.stringify(STAYS_WITHOUT_BEATS));
  await connectClient(t, server, "app", server.headers.Authorization.split(" ")[1]).register("connected", { ip: "127.0.0.1", port: 1 });
  await server.call("PATCH", "ns/instance", { serviceName: "connected", ip: "127.0.0.1", port: 1, weight: 2 });
  for (const serviceName of ["down", "down-too"]) {
    await register(serviceName, 1, short);
    await server.call("GET", "ns/instance/list", { serviceName, udpPort: 9, clientIP: "127.0.0.1" }, { "User-Agent": "Nacos-Java-Client:v1.4.2" });
  }
  await server.call("POST", "maintenances", { serviceName: "orders", ip: "127.0.0.1", port: 3 });
  for (const tag of ["", "1", "2"]) await configurations.publish({ dataId: "a", tag }, `text ${tag}`);
  await configurations.publish({ dataId: "a", tenant: "unnamed" }, "text");
  await server.call("POST", "auth/users", { username: "old", password: PASSWORD });
  await server.call("POST", "auth/roles", { username: "old", role: "readers" });
  for (const resource of ["a:*:*", "b:*:*"]) await server.call("POST", "auth/permissions", { role: "readers", resource, action: "r" });
  return server;
}

/** Returns the open dialog that lies on top, or else the page. */
async function front(tab) {
  const dialog = tab.locator("dialog[open]").filter({ visible: true });
  return (await dialog.count()) ? dialog.last() : tab;
}

async function take(tab, step) {
  if (typeof step === "function") return step(tab);
  if (typeof step === "object") {
    for (const [label, value] of Object.entries(step)) await (await front(tab)).getByLabel(new RegExp(`^${label}`)).first().fill(value);
    return;
  }
  const title = () => tab.locator("dialog[open]").evaluateAll((all) => all.map(({ id }) => id).join());
  const before = await title();
  await button(await front(tab), step).click();
  await becomes(async () => (await title()) === before, false);
}

/** Returns the list into which the calls of the tab that change something are put. */
function changesOf(tab, root) {
  const changes = [];
  tab.on("request", (request) => {
    const path = request.url().slice(root.length).split("?")[0];
    if (request.method() !== "GET" && !QUESTIONS.includes(path)) changes.push(`${request.method()} ${path}`);
  });
  return changes;
}

for (const isSlow of [false, true]) {
  test(`a double click on any button makes one change, if the second click comes ${isSlow ? "after" : "before"} the answer`, async (t) => {
    const server = await startWithRows(t), tab = await console.open(t, "", { root: server.url });
    await logIn(tab);
    const changes = changesOf(tab, server.url), { mouse } = tab;
    for (const [call, page, ...steps] of BUTTONS) {
      if (page !== null) await tab.goto(server.url + page);
      for (const step of steps.slice(0, -1)) await take(tab, step);
      await button(await front(tab), steps.at(-1)).hover();
      const answer = tab.waitForResponse((one) => `${one.request().method()} ${one.url().slice(server.url.length).split("?")[0]}` === call);
      const redrawn = answer.then(() => tab.waitForResponse((one) => /html/.test(one.headers()["content-type"]) && one.request().method() === "GET"));
      const settle = async () => { await redrawn; await becomes(() => tab.evaluate(() => document.readyState === "complete" && !document.querySelector(".sending")), true); };
      for (const clickCount of [1, 2]) {
        await mouse.down({ clickCount });
        await mouse.up({ clickCount });
        if (isSlow || clickCount === 2) await settle();
      }
      assert.deepEqual(changes.splice(0), [call], `${page}: ${steps.at(-1)}`);
    }
  });
}

test("the double clicks reach every call that the console has a form for", async () => {
  const folder = join(import.meta.dirname, "../../src/console");
  const files = (await readdir(folder, { recursive: true })).filter((name) => name.endsWith(".rs") && !name.includes("tests"));
  const code = (await Promise.all(files.map((name) => readFile(join(folder, name), "utf8")))).join().replaceAll(/#\[cfg\(test\)\]\nmod tests \{[^]*?\n\}/g, "");
  const calls = new Set([...code.matchAll(/"((?:POST|PUT|PATCH|DELETE) ([\w/-]+))"/g)].filter(([, , path]) => !QUESTIONS.includes(path)).map(([, call]) => call));
  assert.ok(calls.size > 25);
  assert.deepEqual([...calls.difference(new Set(BUTTONS.map(([call]) => call)))], []);
});

test("further clicks and Enter do nothing while a change is under way", async (t) => {
  const tab = await console.open(t, "namespaces"), changes = changesOf(tab, console.server.url), held = Promise.withResolvers();
  await tab.route("**/v1/console/namespaces", async (route) => { await held.promise; await route.continue(); });
  await button(tab, "New namespace").click();
  await tab.getByRole("dialog").getByLabel("Name").fill("held");
  await button(tab, "Create").click();
  await button(tab, "Create").click();
  await tab.getByRole("dialog").getByLabel("Name").press("Enter");
  held.resolve();
  await tab.getByRole("link", { name: "held" }).waitFor();
  assert.deepEqual(changes, ["POST v1/console/namespaces"]);
});

test("a draft and a dialog keep their texts when the login ends", async (t) => {
  const server = await console.startProtected(), configurations = new Configurations(server, server.headers);
  await configurations.publish("draft", "old");
  const tab = await console.open(t, "editor?dataId=draft", { root: server.url, viewport: NARROW });
  expectRefusals(tab, 403);
  const endLogin = async () => {
    await tab.context().clearCookies();
    // A refresh that is under way may renew the cookie.
    await becomes(async () => (await tab.context().cookies()).length, 0);
  };
  await logIn(tab);
  await paste(tab, "typed");
  await endLogin();
  await tab.getByText("Your login has ended").waitFor();
  assert.deepEqual(await accessibilityFaults(tab), []);
  await tab.keyboard.press("Escape");
  assert.equal(await textOf(tab).textContent(), "typed");
  await review(tab);
  await logIn(tab);
  await review(tab);
  await tab.getByText("Review the changes").waitFor();
  await endLogin();
  await button(tab, "Publish").click();
  await logIn(tab);
  await publish(tab);
  assert.equal(await configurations.read("draft"), "typed");

  await tab.goto(`${server.url}namespaces`);
  await button(tab, "New namespace").click();
  await tab.getByRole("dialog").getByLabel("Name").fill("typed too");
  await endLogin();
  await button(tab, "Create").click();
  await logIn(tab);
  await button(tab, "Create").click();
  await tab.getByRole("link", { name: "typed too" }).waitFor();
  await endLogin();
  await tab.locator("body.login").waitFor();
});

/** Lets the next change of the tab get no answer. It reaches the node if it `arrives`. */
async function loseAnswer(tab, path, arrives, meanwhile = () => {}) {
  let isLost = false;
  expectLosses(tab);
  await tab.route(path, async (route) => {
    if (isLost || route.request().method() === "GET") return route.continue();
    isLost = true;
    if (arrives) await route.fetch();
    await meanwhile();
    await route.abort();
  });
}

test("after a lost answer, the editor finds out whether it has published, also across a restart", async (t) => {
  const server = await console.startAnother(), configurations = new Configurations(server);
  const versions = async () => JSON.parse(await server.call("GET", "cs/history/versions", { dataId: "lost", group: "DEFAULT_GROUP" })).length;
  await configurations.publish("lost", "old");
  const tab = await console.open(t, "editor?dataId=lost", { root: server.url });
  await paste(tab, "new");
  await review(tab);
  await loseAnswer(tab, /v1\/cs\/configs$/, false);
  await button(tab, "Publish").click();
  await tab.getByText("the server doesn't have your version").waitFor();

  await loseAnswer(tab, /v1\/cs\/configs$/, true, () => server.kill());
  await button(tab, "Publish").click();
  await tab.getByText("Checking whether your version was published").waitFor();
  await server.start();
  await tab.waitForURL(/\/configuration\?/);
  assert.deepEqual([await configurations.read("lost"), await versions()], ["new", 2]);
});

test("after a lost answer, a plan finds out whether it was applied, and a form says that it doesn't know", async (t) => {
  for (const text of ["one", "two"]) await api().publish("planned", text);
  const tab = await console.open(t, "configuration?dataId=planned&part=history");
  await button(tab, "Roll back …").click();
  await loseAnswer(tab, /rollback/, false);
  await button(tab, "Roll back").click();
  await tab.getByText("This is what is still to be done.").waitFor();
  await loseAnswer(tab, /rollback/, true);
  await button(tab, "Roll back").click();
  await tab.getByText("Applied.").waitFor();
  assert.equal(await api().read("planned"), "one");

  await loseAnswer(tab, /v1\/cs\/configs/, true);
  await button(tab, "Delete …").click();
  await button(tab, "Delete").click();
  await tab.getByText("A change may have been made all the same").waitFor();
});

test("a request that the browser repeats creates one namespace, and the next dialog another one", async (t) => {
  const tab = await console.open(t, "namespaces");
  await tab.route("**/v1/console/namespaces", async (route) => { await route.fetch(); await route.continue(); });
  for (const count of [1, 2]) {
    await button(tab, "New namespace").click();
    await tab.getByRole("dialog").getByLabel("Name").fill("repeated");
    await button(tab, "Create").click();
    await tab.getByRole("dialog").waitFor({ state: "hidden" });
    await becomes(() => tab.getByRole("link", { name: "repeated" }).count(), count);
  }
});
