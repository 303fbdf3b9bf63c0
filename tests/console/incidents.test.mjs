// Tests how the console shows incidents, their suspects, and misses.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LANGUAGES, NARROW, accessibilityFaults, overhang } from "./browser.mjs";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const QUICK = { NACRE_JOURNAL_OUTAGE_MS: "1000", NACRE_INCIDENTS_REDUCED_MS: "1000" };

/** Registers an instance that is gone after `ms`. */
function register(server, serviceName, port, ms) {
  const metadata = `preserved.heart.beat.interval=500,preserved.heart.beat.timeout=${ms},preserved.ip.delete.timeout=${ms}`;
  return server.call("POST", "ns/instance", { serviceName, ip: "127.0.0.1", port, metadata });
}

/** Checks a page in both languages, as soon as it `shows` an element. */
async function checkLook(t, server, address, shows) {
  for (const language of LANGUAGES) {
    const tab = await console.open(t, address, { root: server.url, language });
    await tab.locator(shows).first().waitFor();
    assert.deepEqual(await accessibilityFaults(tab), [], address);
    await tab.setViewportSize(NARROW);
    assert.equal(await overhang(tab), 0, address);
  }
}

test("a suspect is one click from its diff and its rollback", async (t) => {
  const server = await console.startAnother([], QUICK);
  const key = { dataId: "payment.yaml", group: "G" };
  for (const content of ["pool: 10", "pool: 0"]) await server.call("POST", "cs/configs", { ...key, content });
  await server.call("POST", "cs/configs/listener", { "Listening-Configs": "payment.yaml\x02G\x02\x01" });
  await register(server, "payment", 1, 600000);
  await register(server, "payment", 2, 1000);
  for (const address of ["", "journal", "service?serviceName=payment"]) await checkLook(t, server, address, ".suspect");
  const tab = await console.open(t, "", { root: server.url });
  assert.match(await tab.locator("#attention tr").textContent(), /payment reduced.*Only 1 of 2 instances.*payment\.yaml published/);
  await tab.locator("#attention").getByRole("link", { name: "payment.yaml" }).click();
  await tab.locator("#compared").getByText("pool: 10").waitFor();
  await tab.getByRole("button", { name: "Restore the earlier version" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Roll back" }).click();
  await becomes(() => server.call("GET", "cs/configs", key), "pool: 10");
});

test("all services that are down can be reached, and are red rows at the top of the list", async (t) => {
  const server = await console.startAnother([], QUICK);
  await register(server, "a-well", 1, 600000);
  for (let number = 0; number < 12; number++) await Promise.all([1, 2].map((port) => register(server, `down-${number}`, port, 3000)));
  const tab = await console.open(t, "", { root: server.url });
  await tab.getByRole("link", { name: "Show all 12" }).click();
  await becomes(() => tab.locator("#attention tr").count(), 12);
  await tab.getByRole("link", { name: "All services" }).click();
  await becomes(() => tab.locator("#services tr.bad", { hasText: "outage" }).count(), 12);
  assert.match(await tab.locator("#services tbody tr").last().textContent(), /a-well/);
  for (const address of ["?attention=all", "services"]) await checkLook(t, server, address, "tr.bad");
});

test("a stuck deploy is 1 of 4 once the service states its minimum", async (t) => {
  const server = await console.startAnother([], QUICK);
  await server.call("POST", "ns/service", { serviceName: "cart", metadata: "team=shop" });
  await register(server, "cart", 1, 600000);
  const settings = "service?serviceName=cart&part=settings";
  const tab = await console.open(t, settings, { root: server.url });
  const list = await console.open(t, "services", { root: server.url });
  const need = async (count) => {
    await tab.locator("[data-opens=settings]").click();
    await tab.getByLabel("Minimum instances").fill(count);
    await tab.locator("dialog#settings").getByRole("button", { name: "Save" }).click();
  };
  await need("4");
  await tab.locator("#incident").getByText("Only 1 of 4 needed instances").waitFor();
  await list.locator("#services tr.bad", { hasText: /reduced.*1 \/ 4/ }).waitFor();
  for (const address of ["", "services", settings]) await checkLook(t, server, address, "tr.bad");
  await need("");
  await list.locator("#services tr:not(.bad)", { hasText: "1 / 1" }).waitFor();
  await becomes(() => tab.locator(".tags").textContent(), "team=shop");
});

test("pages call a namespace by its name, and warn of a setting that names none", async (t) => {
  const server = await console.startAnother([], { ...QUICK, NACRE_NOTIFY_NAMESPACES: "Shop" });
  await checkLook(t, server, "", ".unmatched");
  const tab = await console.open(t, "", { root: server.url });
  assert.match(await tab.locator(".unmatched").textContent(), /nacre.notify.namespaces: Shop/);
  await server.call("POST", "console/namespaces", { customNamespaceId: "7f3c", namespaceName: "Shop" });
  await server.call("POST", "ns/service", { namespaceId: "7f3c", serviceName: "cart", metadata: "nacre.min-instances=1" });
  await tab.locator(".unmatched").waitFor({ state: "hidden" });
  await tab.locator("#attention tr", { hasText: "cart Shop reduced" }).waitFor();
  for (const address of ["", "journal", ...["services", "clients", "configurations"].map((page) => `${page}?namespaceId=7f3c`)]) {
    const text = await (await console.open(t, address, { root: server.url })).locator("main").innerText();
    assert.ok(text.includes("Shop") && !text.includes("7f3c"), text);
  }
});

test("a miss says who has asked and what to change, until the name exists", async (t) => {
  const server = await console.startAnother();
  await register(server, "SHOP@@orders", 1, 600000);
  await server.call("GET", "ns/instance/list", { serviceName: "orders", app: HOSTILE });
  await checkLook(t, server, "", "#misses");
  const tab = await console.open(t, "", { root: server.url });
  const text = await tab.locator("#misses tr").textContent();
  for (const part of ["public/DEFAULT_GROUP/orders", "127.0.0.1", HOSTILE, "discovery.group=SHOP"]) assert.ok(text.includes(part), text);
  await register(server, "orders", 1, 600000);
  await tab.locator("#misses").waitFor({ state: "hidden" });
});

test("on a phone, the entries of an incident need no scrolling, and in Chinese they have no English word", async (t) => {
  const server = await console.startAnother([], QUICK);
  await server.call("POST", "ns/service", { serviceName: "pay", metadata: "nacre.min-instances=1" });
  const options = { root: server.url, language: "zh", viewport: NARROW };
  const timeline = await console.open(t, "service?serviceName=pay&part=timeline", options);
  await timeline.getByText("无可用实例，等待开始于").waitFor();
  await register(server, "pay", 1, 600000);
  await server.call("PATCH", "ns/instance", { serviceName: "pay", ip: "127.0.0.1", port: 1, weight: 2 });
  await server.call("GET", "ns/instance/list", { serviceName: "pay", groupName: "G" });
  const journal = await console.open(t, "journal", options);
  await journal.getByText("未找到，但存在服务").waitFor();
  for (const tab of [timeline, journal]) {
    await tab.getByText("可用实例：1，至少需要：1").waitFor();
    const cells = tab.locator("#entries td");
    assert.ok(await cells.evaluateAll((all) => Math.max(...all.map((cell) => cell.getBoundingClientRect().right))) <= NARROW.width);
    const names = /pay|nacre(\.min-instances)?|public|DEFAULT_GROUP|spring\.\S+/g;
    assert.doesNotMatch((await cells.allTextContents()).join(" ").replace(names, ""), /[a-z]/i);
  }
});
