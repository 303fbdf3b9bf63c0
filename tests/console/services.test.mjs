// Tests the list of services and the search for an address.
import assert from "node:assert/strict";
import { test } from "node:test";
import { accessibilityFaults } from "./browser.mjs";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { becomes } from "./until.mjs";

const LIMIT_BYTES = 60_000;

const console = useConsole();

const names = (tab) => tab.locator("tbody td.name a").allTextContents();
const addresses = (tab) => tab.locator("tbody td.mono a").allTextContents();

test("typing filters the services", async (t) => {
  const tab = await console.open(t, "services");
  await tab.getByLabel("Name contains").pressSequentially("order");
  await becomes(() => names(tab), ["order-service", "providers:com.acme.order.api.OrderWriteService:1.0.0:"]);
  await tab.getByLabel("Name contains").fill("");
  await tab.getByRole("searchbox", { name: "Group" }).fill("promo");
  await becomes(() => names(tab), ["coupon-service", "recommendation"]);
});

test("the way back from a service leads to the same rows", async (t) => {
  const tab = await console.open(t, "services?state=all&sort=-name");
  await tab.getByLabel("Name contains").fill("re");
  const rows = ["retired-report", "recommendation"];
  await becomes(() => names(tab), rows);
  await tab.getByRole("link", { name: "recommendation" }).click();
  await tab.getByRole("heading", { name: "recommendation" }).waitFor();
  await tab.goBack();
  await becomes(() => names(tab), rows);
  assert.equal(await tab.getByLabel("Name contains").inputValue(), "re");
});

test("an address finds its instances in all services", async (t) => {
  const tab = await console.open(t, "");
  const search = tab.getByLabel("Find a service, a configuration or an address");
  await search.fill("10.0.4.1");
  await search.press("Enter");
  await becomes(() => addresses(tab), ["10.0.4.1:8080", "10.0.4.1:20880"]);
  await search.fill("10.0.4.1:20880");
  await search.press("Enter");
  await becomes(() => names(tab), ["providers:com.acme.order.api.OrderWriteService:1.0.0:"]);
});

test("what was looked for is shown as text", async (t) => {
  const tab = await console.open(t, `services?${new URLSearchParams({ q: HOSTILE, group: HOSTILE })}`);
  assert.equal(await tab.getByLabel("Name contains").inputValue(), HOSTILE);
  assert.equal(await tab.locator("main img").count(), 0);
});

test("the bar of a service shows its healthy, unhealthy and offline instances", async (t) => {
  const tab = await console.open(t, "services?q=payment-gateway");
  const parts = tab.locator(".share rect");
  const widths = await parts.evaluateAll((all) => all.map((part) => Math.round(part.getBoundingClientRect().width)));
  const whole = widths.reduce((sum, width) => sum + width, 0);
  assert.deepEqual(
    widths.map((width) => Math.round((width / whole) * 10)),
    [7, 2, 1],
  );
});

test("a new service appears, and the focus stays where it was", async (t) => {
  const tab = await console.open(t, "services");
  await tab.getByRole("link", { name: "cart-service" }).focus();
  const service = { serviceName: "a-new-service", groupName: "DEFAULT_GROUP" };
  await console.clients.register({ ...service, ip: "10.0.99.1", port: 80 });
  await tab.getByRole("link", { name: service.serviceName }).waitFor();
  assert.equal(await tab.evaluate(() => document.activeElement.textContent), "cart-service");
});

test("with many services a page stays small", async (t) => {
  await console.server.load({ services: 300, instances: 1, namespace: "dev" });
  const tab = await console.open(t, "services?namespaceId=dev");
  const rows = tab.locator("tbody tr");
  assert.equal(await rows.count(), 50);
  assert.ok((await tab.content()).length < LIMIT_BYTES);
  assert.deepEqual(await accessibilityFaults(tab), []);
  await tab.getByRole("link", { name: "Next page" }).click();
  await tab.getByRole("group", { name: "Rows per page" }).getByRole("link", { name: "200" }).click();
  await becomes(() => rows.count(), 200);
});
