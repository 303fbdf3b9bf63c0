// Tests changing switches and log levels. A value that the API refuses must stay in its field.
import assert from "node:assert/strict";
import { test } from "node:test";
import { useConsole } from "./console.mjs";

const console = useConsole();

const switches = async () => JSON.parse(await console.server.call("GET", "ns/operator/switches"));
const rowOf = (tab, name) => tab.locator(`tr[id="w-${name}"]`);
const first = (tab) => tab.locator("tbody tr code").first();

async function change(tab, name, value) {
  await rowOf(tab, name).getByRole("button", { name: "Edit" }).click();
  const field = tab.getByRole("dialog").getByLabel("Value");
  if (await field.evaluate((one) => one.matches("select"))) await field.selectOption(value);
  else await field.fill(value);
  await tab.getByRole("dialog").getByRole("button", { name: "Save" }).click();
}

test("a switch is changed, comes first, and starts from its new value the next time", async (t) => {
  const tab = await console.open(t, "switches");
  await change(tab, "defaultCacheMillis", "4000");
  await rowOf(tab, "defaultCacheMillis").getByText("changed").waitFor();
  assert.equal(await first(tab).textContent(), "defaultCacheMillis");
  assert.equal((await switches()).defaultCacheMillis, 4000);

  await rowOf(tab, "defaultCacheMillis").getByRole("button", { name: "Edit" }).click();
  assert.equal(await tab.getByRole("dialog").getByLabel("Value").inputValue(), "4000");
  await tab.keyboard.press("Escape");

  await change(tab, "lightBeatEnabled", "false");
  await rowOf(tab, "lightBeatEnabled").getByText("changed").waitFor();
  await change(tab, "pushGoVersion", "go:1.2.3");
  await rowOf(tab, "pushGoVersion").getByText("changed").waitFor();
  const { lightBeatEnabled, pushGoVersion } = await switches();
  assert.deepEqual({ lightBeatEnabled, pushGoVersion }, { lightBeatEnabled: false, pushGoVersion: "1.2.3" });

  await tab.getByRole("button", { name: "Reset all …" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Reset all switches" }).click();
  await rowOf(tab, "defaultCacheMillis").getByText("changed").waitFor({ state: "detached" });
  assert.equal((await switches()).defaultCacheMillis, 3000);
});

test("a refusal stands beside the field, which keeps what was typed", async (t) => {
  const tab = await console.open(t, "switches");
  await change(tab, "defaultPushCacheMillis", "5");
  await tab.getByRole("alert").getByText("The value must be at least 10000 ms.").waitFor();
  assert.equal(await tab.getByRole("dialog").getByLabel("Value").inputValue(), "5");
  assert.equal((await switches()).defaultPushCacheMillis, 10_000);
  assert.ok(tab.complaints.splice(0).length > 0, "the refusal has the status 400");
});

test("a logger gets another level until the next start", async (t) => {
  const tab = await console.open(t, "switches");
  for (const logger of ["naming-push", "core-auth"]) {
    const row = tab.locator(`tr[id="l-${logger}"]`);
    await row.getByText("as configured").waitFor();
    await row.getByRole("button", { name: "Edit" }).click();
    await tab.getByRole("dialog").getByLabel("Level").selectOption("TRACE");
    await tab.getByRole("dialog").getByRole("button", { name: "Save" }).click();
    await row.getByText("TRACE").waitFor();
  }
});
