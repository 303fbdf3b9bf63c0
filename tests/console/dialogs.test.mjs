// Tests that a dialog shows all that will change, and that nothing changes if that is no longer true.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { promisify } from "node:util";
import { NARROW, accessibilityFaults } from "./browser.mjs";
import { Configurations, changedFields, changedLines, expectRefusals } from "./configurations.mjs";
import { PASSWORD, logIn, useConsole } from "./console.mjs";
import { paste, publish, review } from "./editor.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const api = () => new Configurations(console.server);
const click = (place, name) => place.getByRole("button", { name, exact: true }).click();
const dialogOf = (tab) => tab.getByRole("dialog");
const BETA = { betaIps: "10.0.0.9" };

async function stored(dataId) {
  const { content, type, desc, configTags } = await api().details(dataId);
  return [content, type, desc ?? "", configTags ?? ""];
}

const beta = async (dataId) => JSON.parse(await api().read({ dataId, beta: true })).data;

/** Runs `change` just before the next request of the tab that changes something reaches the node. */
function overtake(tab, change) {
  return tab.route(/v1\/cs\/(configs|variants)$/, async (route) => { await change(); await route.continue(); }, { times: 1 });
}

test("a promotion shows the fix that it would undo, and is refused if either text changes", async (t) => {
  await api().publish("fixed", "pool=1\n");
  await api().publish("fixed", "pool=1\ncolor=gray\n", BETA);
  await api().publish("fixed", "pool=2\n");
  const tab = await console.open(t, "configuration?dataId=fixed&part=variants", { viewport: NARROW });
  expectRefusals(tab, 400);
  await click(tab, "Promote …");
  await becomes(() => changedLines(dialogOf(tab)), ["−pool=2", "+pool=1", "+color=gray"]);
  await dialogOf(tab).getByText("may revert a later change").waitFor();
  assert.deepEqual(await accessibilityFaults(tab), []);

  await api().publish("fixed", "pool=3\n");
  await click(dialogOf(tab), "Promote");
  await becomes(() => changedLines(dialogOf(tab)), ["−pool=3", "+pool=1", "+color=gray"]);
  await api().publish("fixed", "pool=3\ncolor=gray\n", BETA);
  await click(dialogOf(tab), "Promote");
  await becomes(() => changedLines(dialogOf(tab)), ["+color=gray"]);
  assert.equal(await api().read("fixed"), "pool=3\n");

  await click(dialogOf(tab), "Promote");
  await tab.locator("#current").waitFor();
  assert.deepEqual([await api().read("fixed"), await beta("fixed")], ["pool=3\ncolor=gray\n", null]);
});

test("a rollback keeps the format, the description and the tags, and names what it brings back", async (t) => {
  await api().publish({ dataId: "kept", appName: "shop", desc: "first" }, "v: 1\n");
  await api().publish({ dataId: "kept", appName: "", type: "yaml", desc: "later", config_tags: "a,b" }, "v: 2\n");
  const tab = await console.open(t, "configuration?dataId=kept&part=history");
  await click(tab, "Roll back …");
  await becomes(() => changedFields(tab), ["Application – → shop"]);
  await click(dialogOf(tab), "Roll back");
  await becomes(() => stored("kept"), ["v: 1\n", "yaml", "later", "a,b"]);
});

test("a plan shows a change at the end of a long line, and the numbers of distant lines", async (t) => {
  const text = (count, last) => `${"same\n".repeat(20)}${"x".repeat(5_000)}count=${count}\n${"same\n".repeat(20)}${last}`;
  for (const version of [text(1, "end"), text(2, "end\n")]) await api().publish("long", version);
  const tab = await console.open(t, "configuration?dataId=long&part=history");
  await click(tab, "Roll back …");
  await becomes(async () => (await changedLines(dialogOf(tab))).map((line) => line.replace(/… x+/, "")), ["−count=2", "+count=1", "−end LF", "+end no line end"]);
  assert.deepEqual(await dialogOf(tab).locator("tr.removed td:first-child").allTextContents(), ["21", "42"]);
});

test("another tab's change of the format or the description is a conflict, and stays unless the user has changed it too", async (t) => {
  await api().publish({ dataId: "tabs", desc: "first" }, "a");
  const [one, other] = [await console.open(t, "editor?dataId=tabs"), await console.open(t, "editor?dataId=tabs")];
  expectRefusals(other, 400);
  await paste(other, "b");
  await other.getByLabel("Description").fill("mine");
  await one.getByLabel("Format").selectOption("html");
  await one.getByLabel("Description").fill("theirs");
  await review(one);
  await becomes(() => changedFields(one), ["Description first → theirs", "Format text → html"]);
  await publish(one);

  await review(other);
  await other.getByText("Somebody else has published meanwhile").waitFor();
  assert.deepEqual(await changedFields(other), ["Description theirs → mine"]);
  await overtake(other, () => api().publish({ dataId: "tabs", type: "html", desc: "last", config_tags: "new" }, "a"));
  await click(other, "Publish anyway");
  await becomes(() => changedFields(other), ["Description last → mine"]);
  await publish(other, "Publish anyway");
  assert.deepEqual(await stored("tabs"), ["b", "html", "mine", "new"]);
});

test("the gray editor stores the description that it shows, and notices other addresses", async (t) => {
  await api().publish({ dataId: "gray", desc: "of all", config_tags: "shared" }, "main");
  await api().publish({ dataId: "gray", desc: "of some" }, "gray", BETA);
  const tab = await console.open(t, "editor?dataId=gray&start=beta");
  await paste(tab, "grayer");
  assert.deepEqual([await tab.getByLabel("Description").inputValue(), await tab.getByLabel("Tags").inputValue()], ["of some", "shared"]);
  await review(tab);
  await becomes(() => changedLines(tab), ["−gray", "+grayer"]);
  await api().publish({ dataId: "gray", desc: "of some" }, "gray", { betaIps: "10.0.0.8" });
  await click(tab, "Publish as gray release");
  await tab.getByText("This would replace the gray release beta").waitFor();
  assert.equal(await tab.getByLabel(/^Addresses/).inputValue(), "10.0.0.8");
  await tab.getByLabel(/^Addresses/).fill("10.0.0.7");
  await becomes(() => changedFields(tab), ["Addresses 10.0.0.8 → 10.0.0.7", "Tags – → shared"]);

  await tab.getByLabel("Publish for").selectOption({ label: "All clients" });
  await tab.getByText("The gray release beta will be stopped.").waitFor();
  await becomes(async () => [await changedFields(tab), await changedLines(tab)], [["Description of all → of some"], ["−main", "+grayer"]]);
  await publish(tab, "Publish anyway");
  assert.deepEqual([await stored("gray"), await beta("gray")], [["grayer", "text", "of some", "shared"], null]);
});

test("a deletion names the gray releases, and its restore brings all of it back", async (t) => {
  await api().publish("both", "main\n");
  const tab = await console.open(t, "configuration?dataId=both");
  await click(tab, "Delete …");
  await api().publish("both", "gray\n", BETA);
  await click(dialogOf(tab), "Delete");
  await tab.getByText("has changed meanwhile").waitFor();
  await tab.getByText("Its gray releases are deleted too: beta").waitFor();
  await click(dialogOf(tab), "Delete");

  await tab.locator("#deleted").getByRole("link", { name: "both" }).click();
  await becomes(() => changedLines(tab), ["−main"]);
  await click(tab, "Restore …");
  await becomes(() => changedLines(dialogOf(tab)), ["+main", "+gray"]);
  assert.deepEqual(await changedFields(tab), ["Addresses – → 10.0.0.9"]);
  await click(dialogOf(tab), "Roll back");
  await becomes(async () => [await api().read("both"), (await beta("both"))?.content], ["main\n", "gray\n"]);
});

test("an export in either form brings its tags into another namespace", async (t) => {
  await api().publish({ dataId: "tagged.yaml", tenant: "tagged", config_tags: "core,订单" }, "a: 1\n");
  for (const [form, tenant] of [["exportV2", "newer"], ["export", "older"]]) {
    await console.server.call("POST", "console/namespaces", { customNamespaceId: tenant, namespaceName: tenant });
    const tab = await console.open(t, "configurations?namespaceId=tagged");
    await click(tab, "Export all");
    await dialogOf(tab).getByLabel("Archive format").selectOption(form);
    const [download] = await Promise.all([tab.waitForEvent("download"), click(dialogOf(tab), "Export")]);
    const buffer = await readFile(await download.path());
    await tab.goto(`${console.server.url}configurations?namespaceId=${tenant}`);
    await click(tab, "Import");
    await tab.locator("[type=file]").setInputFiles({ name: "export.zip", mimeType: "application/zip", buffer });
    await click(tab, "Show the plan");
    await click(tab, "Apply");
    await becomes(() => tab.locator("#list td.name .mark").allTextContents(), ["core", "订单"]);
  }
});

test("deleting the last user of a role names its permissions, also if it has only just become the last", async (t) => {
  const server = await console.startProtected();
  for (const username of ["one", "two"]) {
    await server.call("POST", "auth/users", { username, password: PASSWORD });
    await server.call("POST", "auth/roles", { username, role: "readers" });
  }
  await server.call("POST", "auth/permissions", { role: "readers", resource: "dev:*:*", action: "r" });
  const permissions = async () => JSON.parse(await server.call("GET", "auth/permissions", { pageNo: 1, pageSize: 9 })).totalCount;
  const tab = await console.open(t, "access", { root: server.url });
  await logIn(tab);
  await click(tab.getByRole("row", { name: /^one/ }), "Delete …");
  assert.doesNotMatch(await dialogOf(tab).innerText(), /permissions/);
  await server.call("DELETE", "auth/users", { username: "two" });
  await click(dialogOf(tab), "Delete");
  await dialogOf(tab).getByText("readers: dev:*:*").waitFor();
  assert.equal(await permissions(), 1);

  await tab.goto(`${server.url}access?part=roles`);
  await click(tab, "Unbind …");
  await dialogOf(tab).getByText("readers: dev:*:*").waitFor();
  assert.deepEqual(await accessibilityFaults(tab), []);
  await click(dialogOf(tab), "Unbind");
  await becomes(permissions, 0);
});

test("the dialogs for a service and a namespace don't replace what somebody else has set unseen", async (t) => {
  const call = (method, path, parameters) => console.server.call(method, path, parameters);
  const service = { serviceName: "shared" }, settings = async () => JSON.parse(await call("GET", "ns/service", service));
  await call("POST", "ns/service", service);
  const tab = await console.open(t, "service?serviceName=shared&part=settings");
  await click(tab, "Edit");
  await dialogOf(tab).locator("[name=protectThreshold]").fill("0.5");
  await call("PUT", "ns/service", { ...service, protectThreshold: 0.9, metadata: "owner=others" });
  await click(dialogOf(tab), "Save");
  await dialogOf(tab).getByRole("alert").getByText(/meanwhile[^]*: 0\.9[^]*owner=others/).waitFor();
  await click(dialogOf(tab), "Save");
  await becomes(() => settings().then(({ protectThreshold, metadata }) => [protectThreshold, metadata]), [0.5, { owner: "others" }]);

  await call("POST", "console/namespaces", { customNamespaceId: "shared", namespaceName: "first" });
  await tab.goto(`${console.server.url}namespaces`);
  await click(tab.locator("#n-shared"), "Rename");
  await dialogOf(tab).getByLabel("Name").fill("mine");
  await call("PUT", "console/namespaces", { namespace: "shared", namespaceShowName: "first", namespaceDesc: "theirs" });
  await click(dialogOf(tab), "Save");
  await dialogOf(tab).getByText("Description: theirs").waitFor();
  await click(dialogOf(tab), "Save");
  await tab.getByRole("row", { name: /^mine shared theirs/ }).waitFor();
});

test("a version is the same in the console and in the terminal", async (t) => {
  const configs = async (...words) => (await promisify(execFile)(process.env.SERVER_BIN, ["configs", "--server", console.server.url, ...words])).stdout;
  for (const text of ["red", "blue", "green"]) await api().publish("colors", `${text}\n`);
  const tab = await console.open(t, "configuration?dataId=colors&part=history");
  const rows = tab.locator("#history tbody tr"), versions = JSON.parse(await configs("history", "colors", "--json")).map(({ version }) => version);
  assert.deepEqual(await rows.evaluateAll((all) => all.map(({ id }) => id)), versions.map((version) => `change-${version}`));
  await click(rows.nth(1), "Roll back …");
  await becomes(() => changedLines(dialogOf(tab)), ["−green", "+blue"]);
  await click(dialogOf(tab), "Cancel");
  await configs("rollback", "colors", versions[1], "--yes");
  assert.equal(await api().read("colors"), "blue\n");
  await rows.first().getByText("rolled back").waitFor();
});
