// Tests the section about backups: the age of the latest one, a failure, and the download.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { NARROW, accessibilityFaults, overhang } from "./browser.mjs";
import { useConsole } from "./console.mjs";

const console = useConsole();

test("the overview leads to the age of the latest backup, and to a download", async (t) => {
  const server = await console.startAnother([], { NACRE_BACKUP_DIR: "backups", NACRE_BACKUP_EVERY_MS: "200" });
  const tab = await console.open(t, "", { root: server.url });
  await tab.getByRole("link", { name: "No backup yet" }).waitFor();
  await server.call("POST", "cs/configs", { dataId: "orders.yaml", group: "G", content: "a: 1" });
  await tab.getByRole("link", { name: /^Latest backup: .+ s ago$/ }).click();
  assert.match(await tab.locator("#latest-backup").textContent(), /^[\d.]+ s ago/);
  const [download] = await Promise.all([tab.waitForEvent("download"), tab.getByRole("link", { name: "Download a backup" }).click()]);
  assert.match(download.suggestedFilename(), /^nacre-\d{8}T\d{6}Z\.jsonl$/);
  assert.match(await readFile(await download.path(), "utf8"), /orders\.yaml.*"nacre":"end"/s);
  await server.call("POST", "cs/configs", { dataId: "orders.yaml", group: "G", content: "a: 2" });
  await tab.locator("#backups dd").getByText("2", { exact: true }).waitFor();
});

test("a folder that can't be used is shown with the reason, also on a phone", async (t) => {
  const server = await console.startAnother([], { NACRE_BACKUP_DIR: `data/lock/<b>${"long".repeat(20)}` });
  const tab = await console.open(t, "", { root: server.url });
  await tab.getByRole("link", { name: "Backups are failing" }).click();
  await tab.getByText(/<b>\w+ has failed: the folder can't be used/).waitFor();
  assert.deepEqual(await accessibilityFaults(tab), []);
  await tab.setViewportSize(NARROW);
  assert.equal(await overhang(tab), 0);
});
