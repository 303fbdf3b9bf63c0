// Tests what operators do with configurations outside of the editor, and who may do it.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { NARROW, accessibilityFaults } from "./browser.mjs";
import { Configurations, GROUP, changedLines, expectRefusals, md5 } from "./configurations.mjs";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { connectClient } from "./grpc.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const api = () => new Configurations(console.server);
const names = (tab) => tab.locator("#list td.long a").allTextContents();
const tick = (tab, name) => tab.getByLabel(`Select ${name}`).check();
const button = (place, name) => place.getByRole("button", { name, exact: true });
const confirm = (tab, name) => button(tab.getByRole("dialog"), name).click();

async function search(tab, text) {
  await tab.locator(".find").getByRole("searchbox").fill(text);
  await tab.keyboard.press("Enter");
}

test("the overview counts configurations, and the list finds them by name, group and content", async (t) => {
  const tab = await console.open(t, "");
  const tile = tab.locator(".tile", { hasText: "Configurations" });
  assert.equal(await tile.locator("strong").textContent(), "7");
  await tile.getByRole("link").click();
  await tab.getByLabel("Data ID contains").fill("ORDER");
  await becomes(() => names(tab), ["com.acme.order.api.OrderWriteService:1.0.0:.condition-router", "order-service.yaml"]);
  await tab.getByRole("searchbox", { name: "Group" }).fill("dub");
  await becomes(async () => (await names(tab)).length, 1);
  await tab.getByLabel("Content contains").fill("欢迎");
  await tab.getByRole("link", { name: "Show all configurations" }).click();
  await tab.waitForURL(/configurations$/);
  await tab.getByLabel("Content contains").fill("欢迎");
  await becomes(() => names(tab), ["order-service.yaml"]);
});

test("the search at the top finds configurations in all namespaces, and a phone shows the namespace", async (t) => {
  await api().publish({ dataId: "Sought.yaml", tenant: "hostile" }, "a: 1");
  const tab = await console.open(t, "", { viewport: NARROW });
  await search(tab, "sought");
  await tab.locator("#found").getByRole("link", { name: "Sought.yaml" }).click();
  await tab.getByText("a: 1").waitFor();
  const choice = tab.locator("nav.side").getByLabel("Namespace");
  await tab.locator("nav.side a").last().scrollIntoViewIfNeeded();
  assert.ok((await choice.boundingBox()).x >= 0);
  assert.equal(await choice.inputValue(), "hostile");
  await console.server.call("DELETE", "cs/configs", { dataId: "Sought.yaml", group: GROUP, tenant: "hostile" });
});

test("a text stays text, and follows changes", async (t) => {
  const tab = await console.open(t, "configuration?dataId=banner.html");
  const text = tab.getByRole("textbox", { name: "Content", exact: true });
  await becomes(() => text.textContent(), `${HOSTILE}<script>alert(2)</script>`);
  await api().publish("banner.html", "<b>new</b>");
  await becomes(() => text.textContent(), "<b>new</b>");
});

test("the history compares versions and rolls back, unless somebody else has published", async (t) => {
  for (const text of ["v=1\n", "v=2\n", "v=3\n"]) await api().publish("versions", text);
  const tab = await console.open(t, "configuration?dataId=versions&part=history");
  expectRefusals(tab, 400);
  const rows = tab.locator("#history tbody tr"), compared = () => changedLines(tab.locator("#compared"));
  assert.match(await rows.last().innerText(), /\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\s+created\s+127\.0\.0\.1/);
  await becomes(compared, ["−v=2", "+v=3"]);
  await rows.last().getByLabel("Compare from this version").click();
  await becomes(compared, ["−v=1", "+v=3"]);
  await rows.nth(1).locator("time").click();
  await becomes(compared, ["−v=1", "+v=2"]);

  const rollBack = async (expected) => {
    await rows.last().getByRole("button", { name: "Roll back" }).click();
    await becomes(() => changedLines(tab.getByRole("dialog")), expected);
  };
  await rollBack(["−v=3", "+v=1"]);
  assert.deepEqual(await accessibilityFaults(tab), []);
  await api().publish("versions", "v=4\n");
  await confirm(tab, "Roll back");
  await tab.getByText("nothing was applied").waitFor();
  await becomes(() => changedLines(tab.getByRole("dialog")), ["−v=4", "+v=1"]);
  assert.equal(await api().read("versions"), "v=4\n");
  await confirm(tab, "Roll back");
  await becomes(() => api().read("versions"), "v=1\n");
  await becomes(() => rows.locator(".status").allTextContents(), ["rolled back", "updated", "updated", "updated", "created"]);
});

test("a deleted configuration is brought back from its history", async (t) => {
  await api().publish("mistake", "precious");
  const tab = await console.open(t, "configuration?dataId=mistake");
  await tab.getByRole("button", { name: "Delete" }).click();
  await confirm(tab, "Delete");
  await tab.locator("#deleted").getByRole("link", { name: "mistake" }).click();
  assert.equal(await api().read("mistake"), 404);
  await becomes(() => changedLines(tab), ["−precious"]);
  await tab.getByRole("button", { name: "Roll back" }).click();
  await confirm(tab, "Roll back");
  await becomes(() => api().read("mistake"), "precious");
});

test("ticked configurations are cloned and deleted, and a single one is cloned under a new name", async (t) => {
  const tab = await console.open(t, "configurations");
  for (const name of ["edge.toml", "logback.xml"]) await tick(tab, name);
  await button(tab, "Clone").click();
  await tab.getByText("Selected (2): edge.toml, logback.xml").waitFor();
  await tab.getByLabel("Target namespace").selectOption("staging");
  await confirm(tab, "Show the plan");
  await confirm(tab, "Apply");
  await tab.getByText("Applied. New: 2.").waitFor();

  await tab.goto(`${console.server.url}configuration?namespaceId=staging&dataId=edge.toml`);
  await button(tab, "Clone").click();
  await confirm(tab, "Show the plan");
  await tab.getByText("Nothing would change.").waitFor();
  assert.ok(await button(tab, "Apply").isDisabled());
  await confirm(tab, "Cancel");
  await tab.getByLabel("Data ID").fill("copy.toml");
  await confirm(tab, "Show the plan");
  await confirm(tab, "Apply");
  await tab.getByText("Applied. New: 1.").waitFor();

  await tab.locator(".crumbs a").click();
  for (const name of ["edge.toml", "logback.xml"]) await tick(tab, name);
  await tab.getByRole("button", { name: "Delete" }).click();
  await confirm(tab, "Delete");
  await becomes(() => names(tab), ["copy.toml"]);
  assert.equal(await api().read({ dataId: "copy.toml", tenant: "staging" }), await api().read("edge.toml"));
});

test("archives of both forms are exported and imported into another namespace", async (t) => {
  const tab = await console.open(t, "configurations");
  const download = async (opener, form) => {
    await button(tab, opener).click();
    await tab.getByRole("dialog").getByLabel("Archive format").selectOption(form);
    const [file] = await Promise.all([tab.waitForEvent("download"), confirm(tab, "Export")]);
    return { name: file.suggestedFilename(), mimeType: "application/zip", buffer: await readFile(await file.path()) };
  };
  const upload = async (file) => {
    await button(tab, "Import").click();
    await tab.locator("[type=file]").setInputFiles(file);
    await confirm(tab, "Show the plan");
    await confirm(tab, "Apply");
  };
  const [all, whole] = [await names(tab), await download("Export all", "exportV2")];
  await tick(tab, "payment-gateway.properties");
  const one = await download("Export", "export");

  await tab.goto(`${console.server.url}configurations?namespaceId=dev`);
  await upload(one);
  await becomes(() => names(tab), ["payment-gateway.properties"]);
  await upload(whole);
  await becomes(() => names(tab), all);
  const key = { dataId: "payment-gateway.properties", group: "PAY" };
  assert.equal(await api().read({ ...key, tenant: "dev" }), await api().read(key));
});

test("a row of the list leads to the editor and to the history", async (t) => {
  for (const [name, shows] of [["Edit", "#draft .cm-line"], ["History", ".diff table"]]) {
    const tab = await console.open(t, "configurations?dataId=order-service.yaml");
    await tab.locator("#list").getByRole("link", { name, exact: true }).click();
    await tab.locator(shows).first().waitFor();
  }
});

test("the listeners show whether they have the newest text", async (t) => {
  await api().publish("heard", "one");
  const tab = await console.open(t, "configuration?dataId=heard&part=listeners");
  await tab.getByText("No client listens").waitFor();
  const [quick, slow] = ["quick", HOSTILE].map((app) => connectClient(t, console.server, app));
  for (const client of [quick, slow]) await client.listen("heard", md5("one"));
  await tab.getByText("2 of 2 up to date").waitFor();
  await api().publish("heard", "two");
  await quick.listen("heard", md5("two"));
  await tab.getByText("1 of 2 up to date").waitFor();
  await tab.getByRole("row", { name: HOSTILE }).getByText("outdated").waitFor();
  await tab.getByRole("row", { name: "quick" }).getByText("up to date").waitFor();
});

test("a reader sees texts of the own namespace and no buttons, and the history names the user", async (t) => {
  const server = await console.startAnother(["--auth"]);
  const log = () => readFile(join(server.home, "server.log"), "utf8");
  const password = (await log()).match(/user nacos, password (\S+)/)[1];
  const { accessToken } = JSON.parse(await server.call("POST", "auth/login", { username: "nacos", password }));
  const admin = new Configurations(server, { Authorization: `Bearer ${accessToken}` });
  await server.call("POST", "auth/users", { username: "reader", password: "only-reads" }, admin.headers);
  await server.call("POST", "auth/roles", { username: "reader", role: "readers" }, admin.headers);
  for (const resource of ["dev:*:config/*", "test:*:config/only*"]) {
    await server.call("POST", "auth/permissions", { role: "readers", resource, action: "r" }, admin.headers);
  }
  for (const tenant of ["test", "prod"]) await admin.publish({ dataId: `only-in-${tenant}`, tenant }, "x");
  for (const text of ["s3cret-1", "s3cret-2"]) await admin.publish({ dataId: "db", tenant: "dev" }, text);
  await admin.publish({ dataId: "db", tenant: "prod" }, "s3cret-3");

  const tab = await console.open(t, "configurations", { root: server.url });
  expectRefusals(tab, 302);
  await tab.getByLabel("User").fill("reader");
  await tab.getByLabel("Password").fill("only-reads");
  await tab.keyboard.press("Enter");
  await tick(tab, "db");
  const controls = () => tab.locator("main :is(button, a.button):visible").allTextContents();
  assert.deepEqual(await controls(), ["Export all", "History", "Export"]);
  await tab.getByRole("link", { name: "db", exact: true }).click();
  await tab.getByText("s3cret-2").waitFor();
  await tab.getByRole("link", { name: "History" }).click();
  await becomes(() => changedLines(tab), ["−s3cret-1", "+s3cret-2"]);
  assert.equal(await tab.getByRole("cell", { name: "nacos · 127.0.0.1" }).count(), 2);
  assert.deepEqual(await controls(), ["Side by side"]);
  await search(tab, "DB");
  await tab.waitForURL(/dataId=DB/);
  await becomes(() => names(tab), ["db"]);
  await search(tab, "only-in");
  await tab.waitForURL(/dataId=only-in/);
  await becomes(() => tab.locator("#found a").allTextContents(), ["only-in-test"]);
  await tab.goto(`${server.url}configurations?namespaceId=dev&part=compare&with=test`);
  await tab.getByText("may not read them in both namespaces: 1").waitFor();
  assert.deepEqual(await tab.locator("#comparison .status").allTextContents(), ["Only in test"]);

  const ask = (address) => tab.request.get(server.url + address, { headers: { "Nacre-Console": "1" } });
  for (const page of ["configuration", "editor", "configuration-text"]) {
    assert.equal((await ask(`${page}?namespaceId=prod&dataId=db`)).status(), 403, page);
  }
  assert.equal((await ask("editor?namespaceId=dev&dataId=db")).status(), 403);
  assert.doesNotMatch(await (await ask("configurations?namespaceId=prod&content=s3cret")).text(), /dataId=db/);
  assert.doesNotMatch(await log(), /s3cret/);
});

test("a node without durability says that it keeps no configurations", async (t) => {
  const server = await console.startAnother(["--durability", "off"]);
  const tab = await console.open(t, "configurations", { root: server.url });
  await tab.getByText("Configurations are not kept.").waitFor();
  await tab.getByText("This namespace has no configurations yet.").waitFor();
});
