// Tests everything that users can change in the console: services, clusters and instances. The API must show each
// change.
import assert from "node:assert/strict";
import { test } from "node:test";
import { useConsole } from "./console.mjs";
import { takeOffline } from "./offline.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();

const detail = async (serviceName) => JSON.parse(await console.server.call("GET", "ns/service", { serviceName }));
/** The instances of a service by address, including those that are offline. */
const instances = async (serviceName) => {
  const page = { serviceName, clusterName: "DEFAULT", pageNo: 1, pageSize: 100 };
  const { list } = JSON.parse(await console.server.call("GET", "ns/catalog/instances", page));
  return Object.fromEntries(list.map((one) => [one.ip, one]));
};
const rowOf = (tab, ip) => tab.getByRole("row", { name: `${ip}:` });

test("a new service opens, with the settings that were given", async (t) => {
  const tab = await console.open(t, "services");
  await tab.getByRole("button", { name: "New service" }).click();
  const dialog = tab.getByRole("dialog");
  await dialog.getByLabel("Service").fill("gift-cards");
  await dialog.getByLabel("Protection threshold").fill("0.5");
  await dialog.getByLabel("Metadata").fill("owner=team a\nformula=a=b");
  await dialog.getByRole("button", { name: "Create" }).click();
  await tab.getByRole("heading", { name: "gift-cards" }).waitFor();
  const { protectThreshold, metadata } = await detail("gift-cards");
  assert.deepEqual(
    { protectThreshold, metadata },
    { protectThreshold: 0.5, metadata: { owner: "team a", formula: "a=b" } },
  );
});

test("a refused change says why and keeps what was typed", async (t) => {
  const tab = await console.open(t, "services");
  await tab.getByRole("button", { name: "New service" }).click();
  const dialog = tab.getByRole("dialog");
  await dialog.getByLabel("Service").fill("cart-service");
  tab.complaints.length = 0;
  await dialog.getByRole("button", { name: "Create" }).click();
  await dialog.getByRole("alert").getByText("exists already").waitFor();
  assert.equal(await dialog.getByLabel("Service").inputValue(), "cart-service");
  assert.equal(tab.complaints.splice(0).length > 0, true, "the refusal has the status 400");
});

test("an edit changes only what was edited", async (t) => {
  const tab = await console.open(t, "service?serviceName=cart-service");
  await rowOf(tab, "10.0.8.2").getByRole("button", { name: "Edit" }).click();
  const before = (await instances("cart-service"))["10.0.8.2"];
  // Another user changes the metadata at the same time.
  const metadata = JSON.stringify({ changed: "by somebody else" });
  await console.server.call("PATCH", "ns/instance", {
    serviceName: "cart-service",
    ip: "10.0.8.2",
    port: 8080,
    metadata,
  });
  const dialog = tab.getByRole("dialog");
  await dialog.getByLabel("Weight").fill("0.25");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
  const after = (await instances("cart-service"))["10.0.8.2"];
  assert.deepEqual([before.weight, after.weight, after.metadata], [1, 0.25, { changed: "by somebody else" }]);
});

test("an instance is taken offline, and put back by undo", async (t) => {
  const tab = await console.open(t, "service?serviceName=user-profile");
  await takeOffline(rowOf(tab, "10.0.12.3"));
  await rowOf(tab, "10.0.12.3").getByText("offline", { exact: true }).waitFor();
  assert.equal((await instances("user-profile"))["10.0.12.3"].enabled, false);
  await tab.getByRole("status").getByRole("button", { name: "Undo" }).click();
  await rowOf(tab, "10.0.12.3").getByText("healthy").waitFor();
  assert.equal((await instances("user-profile"))["10.0.12.3"].enabled, true);
});

test("all ticked instances at an address are taken offline in all services", async (t) => {
  const tab = await console.open(t, "services?q=10.0.4.2");
  await tab.getByRole("checkbox", { name: "Select all on this page" }).check();
  await takeOffline(tab.locator("header"));
  for (const service of ["order-service", "providers:com.acme.order.api.OrderWriteService:1.0.0:"]) {
    const listed = async () => (await console.server.instances(service)).some((one) => one.ip === "10.0.4.2");
    await becomes(listed, false);
  }
});

test("the last healthy instance is only taken after a question", async (t) => {
  await console.clients.register({ serviceName: "alone", ip: "10.9.9.9", port: 80 });
  const tab = await console.open(t, "service?serviceName=alone");
  await rowOf(tab, "10.9.9.9").getByRole("button", { name: "Take offline" }).click();
  await tab.getByRole("dialog").getByText("No healthy instance would be left").waitFor();
  await tab.getByRole("dialog").getByRole("button", { name: "Cancel" }).click();
  assert.equal((await instances("alone"))["10.9.9.9"].enabled, true);
});

test("only a maintenance survives a new registration, and the overview shows it until it is ended", async (t) => {
  const instance = (n) => ({ serviceName: "maintained", ip: `10.0.89.${n}`, port: 80, ephemeral: false });
  const registerAll = () => Promise.all([1, 2, 3].map((n) => console.server.call("POST", "ns/instance", instance(n))));
  const offline = async () => Object.values(await instances("maintained")).filter((one) => !one.enabled).map((one) => one.ip).sort();
  await registerAll();
  const tab = await console.open(t, "service?serviceName=maintained");
  await takeOffline(rowOf(tab, "10.0.89.1"));
  await tab.getByRole("status").getByText("Taken offline: 10.0.89.1:80").waitFor();
  await rowOf(tab, "10.0.89.2").getByRole("button", { name: "Take offline" }).click();
  const dialog = tab.getByRole("dialog");
  await dialog.getByLabel("until I put it online").check();
  await dialog.getByLabel("Reason").fill("<b>new disk</b>");
  await dialog.getByRole("button", { name: "Take offline" }).click();
  await becomes(offline, ["10.0.89.1", "10.0.89.2"]);
  await registerAll();
  await becomes(offline, ["10.0.89.2"]);

  await console.server.call("DELETE", "ns/instance", instance(2));
  const card = (await console.open(t, "")).locator("#maintenances");
  await card.getByRole("row", { name: "<b>new disk</b>" }).getByRole("button").click();
  await card.waitFor({ state: "detached" });
  await registerAll();
  await becomes(offline, []);
});

test("an instance is added and removed", async (t) => {
  await console.server.call("POST", "ns/service", { serviceName: "gift-shop" });
  const tab = await console.open(t, "service?serviceName=gift-shop");
  await tab.getByRole("button", { name: "Add" }).click();
  const dialog = tab.getByRole("dialog");
  // The server connects to this instance, so it has to be on this machine.
  await dialog.getByLabel("IP address").fill("127.0.0.1");
  await dialog.getByLabel("Port").fill(String(console.server.port));
  await dialog.getByRole("button", { name: "Add" }).click();
  await rowOf(tab, "127.0.0.1").getByText("TCP check").waitFor();
  assert.equal((await instances("gift-shop"))["127.0.0.1"].ephemeral, false);
  await rowOf(tab, "127.0.0.1").getByRole("button", { name: "Edit" }).click();
  await dialog.getByRole("button", { name: "Remove …" }).click();
  await dialog.getByText("take it offline instead").waitFor();
  await dialog.getByRole("button", { name: "Remove", exact: true }).click();
  await tab.getByText("This service has no instance.").waitFor();
});

test("settings of a service and of a cluster are changed, and the rest stays", async (t) => {
  const tab = await console.open(t, "service?serviceName=legacy-erp&part=settings");
  const edit = async (title, fill) => {
    await tab
      .locator("section", { has: tab.getByRole("heading", { name: title, exact: true }) })
      .getByRole("button", { name: "Edit" })
      .click();
    const dialog = tab.getByRole("dialog");
    await fill(dialog);
    await dialog.getByRole("button", { name: "Save" }).click();
    await dialog.waitFor({ state: "hidden" });
  };
  await edit("Service", (dialog) => dialog.getByLabel("Protection threshold").fill("0.7"));
  await edit("Cluster DEFAULT", async (dialog) => {
    await dialog.getByLabel("Health check").selectOption("HTTP");
    await dialog.getByLabel("Path (HTTP)").fill("/health?a=1");
  });
  const { protectThreshold, clusters } = await detail("legacy-erp");
  assert.equal(protectThreshold, 0.7);
  assert.deepEqual(clusters[0].healthChecker, {
    type: "HTTP",
    path: "/health?a=1",
    headers: "",
    expectedResponseCode: 200,
  });
});

test("a service is deleted after the page said what that means", async (t) => {
  await console.server.call("POST", "ns/service", { serviceName: "obsolete" });
  const tab = await console.open(t, "service?serviceName=obsolete");
  await tab.getByRole("button", { name: "Delete …" }).click();
  const dialog = tab.getByRole("dialog");
  await dialog.getByText("It has no instances.").waitFor();
  await dialog.getByRole("button", { name: "Delete" }).click();
  await tab.getByRole("heading", { name: "Services" }).waitFor();
  await assert.rejects(detail("obsolete"), /not found/);
});

test("undo leaves an instance offline that was so before, and its button works at once", async (t) => {
  const service = { serviceName: "undone" };
  for (const n of [1, 2, 3]) await console.server.call("POST", "ns/instance", { ...service, ip: `10.0.88.${n}`, port: 80, ephemeral: false });
  await console.server.call("PATCH", "ns/instance", { ...service, ip: "10.0.88.1", port: 80, enabled: false });
  const tab = await console.open(t, "service?serviceName=undone");
  const enabled = async () => Object.values(await instances("undone")).map((one) => one.enabled);
  for (const ip of ["10.0.88.1", "10.0.88.2"]) await rowOf(tab, ip).getByRole("checkbox").check();
  await takeOffline(tab.locator("header"));
  await becomes(enabled, [false, false, true]);
  await tab.getByRole("status").getByText("Taken offline: 10.0.88.2:80").waitFor();
  await tab.getByRole("status").getByRole("button", { name: "Undo" }).click();
  await becomes(enabled, [false, true, true]);
  await takeOffline(rowOf(tab, "10.0.88.2"));
  await becomes(enabled, [false, false, true]);
  await rowOf(tab, "10.0.88.2").getByRole("button", { name: "Put online" }).click();
  await becomes(enabled, [false, true, true]);
});

test("metadata that are no lines survive a change of something else", async (t) => {
  const metadata = { "a=b": "c", text: "one\ntwo\r\n" };
  await console.server.call("POST", "ns/service", { serviceName: "unusual", metadata: JSON.stringify(metadata) });
  const tab = await console.open(t, "service?serviceName=unusual&part=settings");
  await tab.getByRole("button", { name: "Edit" }).click();
  await tab.getByRole("dialog").getByLabel("Protection threshold").fill("0.1");
  await tab.getByRole("dialog").getByRole("button", { name: "Save" }).click();
  await becomes(async () => (await detail("unusual")).protectThreshold, 0.1);
  assert.deepEqual((await detail("unusual")).metadata, metadata);
});
