// Tests the section about backups: the age of the latest one, a failure, and the download.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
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

test("a node shows its unsaved change, and says so when it is restored, also in Chinese on a phone", async (t) => {
  const server = await console.startAnother([], { NACRE_BACKUP_DIR: "backups", NACRE_BACKUP_EVERY_MS: "3600000" });
  await server.call("POST", "cs/configs", { dataId: "orders.yaml", group: "G", content: "a: 1" });
  await server.kill();
  const file = `${server.home}/${"long".repeat(30)}.jsonl`;
  for (const words of [["export"], ["restore", "--yes"]]) {
    execFileSync(process.env.SERVER_BIN, ["store", ...words, "--home", server.home, file], { stdio: "pipe" });
  }
  await server.start();
  const tab = await console.open(t, "", { root: server.url });
  await tab.getByText("Restored from a backup").waitFor();
  await tab.getByRole("link", { name: /^Latest backup/ }).click();
  await tab.locator("#last-restore").getByText("The data were restored from a backup.").waitFor();
  await server.call("POST", "cs/configs", { dataId: "orders.yaml", group: "G", content: "a: 2" });
  await tab.locator("#unsaved-change").waitFor();
  assert.deepEqual(await accessibilityFaults(tab), []);
  for (const page of ["restart", "journal"]) {
    const phone = await console.open(t, page, { root: server.url, language: "zh", viewport: NARROW });
    await phone.getByText(/数据已.*恢复/).waitFor();
    assert.equal(await overhang(phone), 0);
  }
});
