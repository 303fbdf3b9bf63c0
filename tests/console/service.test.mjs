// Tests the page of a service, with its instances, subscribers and settings.
import assert from "node:assert/strict";
import { test } from "node:test";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { becomes } from "./until.mjs";

const SERVICE = { serviceName: "payment-gateway", groupName: "PAY" };

const console = useConsole();

const address = (parameters = {}) => `service?${new URLSearchParams({ ...SERVICE, ...parameters })}`;
const ips = async (tab) => {
  const cells = await tab.locator("tbody td.mono").allTextContents();
  return cells.map((cell) => cell.split(":")[0]);
};

test("instances are found by address, by metadata and by cluster", async (t) => {
  const tab = await console.open(t, address());
  const filter = tab.getByRole("searchbox", { name: "Filter" });
  await filter.fill("10.0.3.1");
  await becomes(() => ips(tab), ["10.0.3.1", "10.0.3.10"]);
  await filter.fill("version=2.15");
  await becomes(() => ips(tab), ["10.0.3.5", "10.0.3.10"]);
  await tab.getByRole("link", { name: "DEFAULT" }).click();
  await becomes(() => ips(tab), ["10.0.3.5"]);
});

test("metadata and names of applications are text", async (t) => {
  const tab = await console.open(t, address());
  await tab.getByText(`note=${HOSTILE}`).waitFor();
  await tab.getByRole("link", { name: "Subscribers" }).click();
  await tab.getByRole("cell", { name: HOSTILE }).waitFor();
  await tab.getByRole("link", { name: "Settings" }).click();
  await tab.locator("main code").getByText(HOSTILE).waitFor();
  assert.equal(await tab.locator("main img").count(), 0);
});

test("a row follows its instance", async (t) => {
  const tab = await console.open(t, address());
  const row = tab.getByRole("row", { name: "10.0.3.3:8080" });
  await row.getByText("healthy").waitFor();
  const instance = { ...SERVICE, ip: "10.0.3.3", port: 8080, clusterName: "DEFAULT" };
  await console.server.call("PUT", "ns/instance", { ...instance, enabled: false });
  await row.getByText("offline").waitFor();
});

test("a page of a protected service says how many instances clients get", async (t) => {
  const tab = await console.open(t, address());
  const { length } = await console.server.instances(SERVICE.serviceName, SERVICE.groupName);
  await tab.getByText(`Clients receive all ${length} that are online`).waitFor();
});

test("a service without a healthy instance says why clients get the others", async (t) => {
  const tab = await console.open(t, "service?serviceName=providers:com.acme.stock.api.StockQueryService:2.1.0:");
  assert.match(await tab.locator("#protected").textContent(), /no instance is healthy.*instead of an empty list/);
});

test("a row shows its kind and the telling metadata whole, and leads to the rest", async (t) => {
  const tab = await console.open(t, "service?serviceName=providers:com.acme.order.api.OrderWriteService:1.0.0:");
  const row = tab.getByRole("row", { name: "10.0.4.2:20880" });
  await row.getByText("ephemeral").waitFor();
  const pairs = row.locator(".tags code");
  assert.deepEqual((await pairs.allTextContents()).slice(0, 2), ["version=2.14.0", "zone=hz-b"]);
  assert.ok(await pairs.evaluateAll((all) => all.every((pair) => pair.scrollWidth <= pair.clientWidth)), "a pair is cut off");
  await row.getByRole("link", { name: "9 more" }).click();
  await tab.locator("#metadata").getByText("cancelOrder,createOrder").waitFor();
  await tab.goto(`${console.server.url}service?serviceName=legacy-erp`);
  await tab.getByText("persistent", { exact: true }).first().waitFor();
});

test("a ticked and focused row stays so while others change", async (t) => {
  const tab = await console.open(t, address());
  const box = tab.getByRole("checkbox", { name: "10.0.3.7:8080" });
  await box.check();
  await box.focus();
  await console.clients.register({ ...SERVICE, ip: "10.0.3.0", port: 8080, clusterName: "DEFAULT" });
  await tab.getByRole("row", { name: "10.0.3.0:8080" }).waitFor();
  assert.ok(await box.isChecked());
  assert.ok(await box.evaluate((element) => element === document.activeElement));
});
