// Tests what the search at the top finds for an address or a text, and what its results warn of.
import assert from "node:assert/strict";
import { test } from "node:test";
import { assertUsable } from "./browser.mjs";
import { Configurations } from "./configurations.mjs";
import { PASSWORD, logIn, useConsole } from "./console.mjs";
import { STAYS_WITHOUT_BEATS } from "./data.mjs";
import { connectClient } from "./grpc.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const STAYS = JSON.stringify(STAYS_WITHOUT_BEATS);

async function search(tab, text) {
  await tab.locator(".find input[type=search]").fill(text);
  await Promise.all([tab.waitForEvent("load"), tab.keyboard.press("Enter")]);
}

test("taking an address offline names each service that loses its last usable instance, also a late one", async (t) => {
  const server = await console.startAnother();
  const instance = (method, serviceName, ip, weight = 1) => server.call(method, "ns/instance", { serviceName, ip, port: 80, weight, metadata: STAYS });
  for (const name of ["alone", "pair", "weightless"]) await instance("POST", name, "10.9.0.1");
  await instance("POST", "pair", "10.9.0.2");
  await instance("POST", "weightless", "10.9.0.2", 0);
  const tab = await console.open(t, "services?q=10.9.0.1", { root: server.url }), dialog = tab.getByRole("dialog");
  const warned = () => dialog.locator("[data-services]").textContent();
  await tab.getByRole("row", { name: /pair/ }).getByRole("button", { name: "Take offline" }).click();
  assert.equal(await dialog.locator("[data-last]").isVisible(), false);
  await tab.keyboard.press("Escape");

  await tab.getByLabel("Select all").check();
  await tab.locator("#batch").getByRole("button", { name: "Take offline" }).click();
  assert.equal(await warned(), "public/DEFAULT_GROUP/alone, public/DEFAULT_GROUP/weightless");
  await instance("DELETE", "pair", "10.9.0.2");
  await dialog.getByRole("button", { name: "Take offline" }).click();
  await dialog.getByText("Something has changed meanwhile").waitFor();
  assert.match(await warned(), /pair/);
  assert.equal((await server.instances("pair")).length, 1);
  await dialog.getByRole("button", { name: "Take offline" }).click();
  await becomes(async () => (await server.instances("pair")).length, 0);
});

test("an instance that has died is found by its address, in any spelling and behind many later entries", async (t) => {
  const server = await console.startAnother();
  const metadata = "preserved.heart.beat.interval=500,preserved.heart.beat.timeout=1000,preserved.ip.delete.timeout=1000";
  for (const [serviceName, ip] of [["dead", "10.9.0.1"], ["neighbour", "10.9.0.11"], ["long", "2001:DB8:0:0::1"]]) {
    await server.call("POST", "ns/instance", { serviceName, ip, port: 80, metadata });
  }
  await becomes(async () => (await server.call("GET", "journal")).split('"expired"').length - 1, 3);
  await server.load({ services: 10, instances: 2_500, namespace: "other" });
  const tab = await console.open(t, "", { root: server.url });
  const names = async () => [...new Set(await tab.locator("#entries td:nth-child(3) a").allTextContents())];
  for (const [address, found] of [["10.9.0.1:81", []], ["2001:db8::1", ["long"]], ["10.9.0.1:80", ["dead"]], ["10.9.0.1", ["dead"]]]) {
    await search(tab, address);
    assert.deepEqual(await names(), found, address);
  }
  await tab.locator("#entries").getByText("expired").waitFor();
  await assertUsable(tab);
  await tab.locator("#entries").getByRole("link", { name: "View all" }).click();
  await tab.waitForURL(/journal/);
  assert.deepEqual(await names(), ["dead"]);
});

test("the page of a machine knows every address that it shows for a client", async (t) => {
  const server = await console.startAnother();
  await connectClient(t, server, "behind-nat", "", "10.9.0.7").subscribe("orders");
  const tab = await console.open(t, "clients?ip=10.9.0.7", { root: server.url });
  const connection = await tab.locator("td.when code").textContent();
  for (const address of [connection, connection.split(":")[0]]) {
    await tab.goto(`${server.url}clients?ip=${address}`);
    await tab.getByRole("row", { name: /behind-nat/ }).getByRole("link", { name: "10.9.0.7" }).waitFor();
  }
  await search(tab, "127.0.0.1");
  await tab.getByRole("link", { name: "among the clients" }).click();
  await tab.getByText("behind-nat").waitFor();
});

test("the search offers the contents of all namespaces that the user may read", async (t) => {
  const server = await console.startProtected(), configurations = new Configurations(server, server.headers);
  for (const tenant of ["", "dev", "test", "prod"]) await configurations.publish({ dataId: `db-${tenant}`, tenant }, "url=Oracle://10.9.0.5");
  await configurations.publish({ dataId: "other", tenant: "dev" }, "nothing");
  await server.call("POST", "auth/users", { username: "reader", password: PASSWORD });
  await server.call("POST", "auth/roles", { username: "reader", role: "readers" });
  for (const id of ["dev", "test"]) await server.call("POST", "auth/permissions", { role: "readers", resource: `${id}:*:config/*`, action: "r" });
  for (const [user, found] of [["reader", ["db-dev", "db-test"]], ["nacos", ["db-", "db-dev", "db-prod", "db-test"]]]) {
    const tab = await console.open(t, "configurations?namespaceId=dev", { root: server.url });
    await logIn(tab, user);
    for (const text of ["oracle", "10.9.0.5"]) {
      await search(tab, text);
      await tab.getByRole("link", { name: "Search the contents" }).click();
      await becomes(async () => (await tab.locator("#contents td.name").allTextContents()).sort(), found);
    }
  }
});
