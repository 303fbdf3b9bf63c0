// Tests the plan before an import, the change sets, and the comparison of two namespaces.
import assert from "node:assert/strict";
import { test } from "node:test";
import { NARROW, accessibilityFaults, assertUsable } from "./browser.mjs";
import { Configurations, changedLines, expectRefusals } from "./configurations.mjs";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const api = () => new Configurations(console.server);
const button = (tab, name) => tab.getByRole("button", { name, exact: true });
const totals = (tab) => tab.locator("#plan .status").allTextContents();

/** Asks for the plan of an import. `texts` has the names of the files as its keys. */
async function choose(tab, texts, group = "DEFAULT_GROUP") {
  const files = Object.entries(texts).map(([name, text]) => ({ name, mimeType: "text/plain", buffer: Buffer.from(text) }));
  await button(tab, "Import").click();
  await tab.locator("[type=file]").setInputFiles(files);
  await tab.getByLabel("Group for single files").fill(group);
  await button(tab, "Show the plan").click();
}

test("loose files are planned, planned again after a conflict, applied and undone", async (t) => {
  const key = (dataId) => ({ dataId, group: "SHOP", tenant: "dev", type: "yaml" });
  for (const name of ["a.yaml", "same.yaml"]) await api().publish(key(name), "v: 1\n");
  const tab = await console.open(t, "configurations?namespaceId=dev", { viewport: NARROW });
  expectRefusals(tab, 400);
  await choose(tab, { "a.yaml": "v: 2\n", "same.yaml": "v: 1\n", "b.json": `${HOSTILE}\n` }, "SHOP");
  await becomes(() => totals(tab), ["Changed: 1", "New: 1", "Unchanged: 1", "With warnings: 1"]);
  await becomes(() => changedLines(tab), ["−v: 1", "+v: 2", `+${HOSTILE}`]);
  assert.deepEqual(await accessibilityFaults(tab), []);
  assert.equal(await tab.locator("#plan").evaluate((dialog) => dialog.scrollWidth - dialog.clientWidth), 0);
  await tab.getByLabel("Skip those that exist").check();
  await becomes(() => changedLines(tab), [`+${HOSTILE}`]);
  await tab.getByLabel("Skip those that exist").uncheck();
  await becomes(async () => (await totals(tab))[0], "Changed: 1");

  await api().publish(key("a.yaml"), "v: 3\n");
  await tab.getByLabel("Message").fill(HOSTILE);
  await button(tab, "Apply").click();
  await tab.getByText("This is the new plan.").waitFor();
  await becomes(() => changedLines(tab), ["−v: 3", "+v: 2", `+${HOSTILE}`]);
  assert.equal(await api().read(key("b.json")), 404);
  await button(tab, "Apply").click();
  await tab.locator("#list").getByRole("link", { name: "b.json" }).waitFor();
  assert.equal(await api().read(key("a.yaml")), "v: 2\n");

  await tab.getByRole("link", { name: "Change sets" }).click();
  await tab.getByRole("link", { name: "1 new, 1 changed" }).waitFor();
  await assertUsable(tab);
  await tab.getByRole("link", { name: HOSTILE }).click();
  await becomes(() => tab.locator("#changed-keys a").allTextContents(), ["a.yaml", "b.json"]);
  await assertUsable(tab);
  await api().publish(key("a.yaml"), "v: 4\n");
  await button(tab, "Undo …").click();
  await becomes(() => totals(tab), ["Refused: 1", "Removed: 1"]);
  assert.ok(await button(tab, "Apply").isDisabled());
  await tab.getByLabel("Also undo those").check();
  await button(tab, "Apply").click();
  await tab.getByText("undone by #").waitFor();
  assert.deepEqual([await api().read(key("a.yaml")), await api().read(key("b.json"))], ["v: 3\n", 404]);
  await tab.getByRole("link", { name: "a.yaml" }).click();
  await tab.waitForURL(/part=history/);
  await becomes(() => changedLines(tab.locator("#compared")), ["−v: 3", "+v: 2"]);
});

test("a long dump keeps its namespaces and is listed in parts, and one that is cut off is refused", async (t) => {
  const rows = Array.from({ length: 120 }, (_, n) => `('n${n}', 'G', 'text ${n}', 'dumped')`);
  const dump = `INSERT INTO config_info (data_id, group_id, content, tenant_id) VALUES\n${rows.join(",\n")};\n`;
  const tab = await console.open(t, "configurations");
  expectRefusals(tab, 400);
  await choose(tab, { "nacos.sql": dump.slice(0, -8) });
  await tab.locator("#import").getByRole("alert").getByText("nacos.sql").waitFor();
  await button(tab, "Cancel").click();
  await choose(tab, { "nacos.sql": dump });
  await tab.getByText("These namespaces will be created: dumped").waitFor();
  await button(tab, "Show more (20 left)").click();
  assert.equal(await tab.locator(".entry").count(), 120);
  await button(tab, "Apply").click();
  await becomes(() => api().read({ dataId: "n119", group: "G", tenant: "dumped" }), "text 119");
});

test("two namespaces are compared side by side, and one is cloned into the other", async (t) => {
  const texts = { staging: { differs: `a\n${HOSTILE}\nc\n`, equal: "x", here: "x", typed: "x" }, hostile: { differs: "a\nb\nb2\nc\n", equal: "x", there: "x" } };
  for (const [tenant, all] of Object.entries(texts)) for (const [dataId, text] of Object.entries(all)) await api().publish({ dataId, tenant }, text);
  await api().publish({ dataId: "typed", tenant: "hostile", type: "yaml" }, "x");
  const tab = await console.open(t, "configurations?namespaceId=staging");
  const states = () => tab.locator("#comparison .status").allTextContents();
  await tab.getByRole("link", { name: "Compare" }).click();
  await tab.getByLabel("Compare with").selectOption("hostile");
  await becomes(states, ["Different", "Different", "Only in 预发布环境", `Only in ${HOSTILE}`, "Equal"]);
  await assertUsable(tab);
  for (const name of ["differs", "typed"]) await tab.locator("summary", { hasText: name }).click();
  const lines = () => tab.locator("[data-split] tr").evaluateAll((rows) => rows.map(({ cells }) => [cells[1].textContent, cells[3].textContent]));
  await becomes(lines, [["a", "a"], [HOSTILE, "b"], ["", "b2"], ["c", "c"]]);
  await tab.getByText("Format yaml").waitFor();
  await tab.getByRole("link", { name: `Only in ${HOSTILE}` }).click();
  await becomes(states, [`Only in ${HOSTILE}`]);

  await button(tab, "Clone all").click();
  await button(tab, "Show the plan").click();
  await tab.locator("#plan").getByText("Format yaml → text").waitFor();
  await button(tab, "Apply").click();
  await tab.getByRole("link", { name: /Equal\s*4/ }).waitFor();
});
