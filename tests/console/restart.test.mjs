// Tests what users see of a restart, on a page that is open meanwhile and on the page about the last start.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Configurations } from "./configurations.mjs";
import { useConsole } from "./console.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();

const headline = (tab) => tab.getByRole("heading", { level: 1 }).textContent();

test("an open page notices a kill, and then says what came back", async (t) => {
  const tab = await console.open(t, "services");
  const said = tab.getByRole("status");
  const { instanceCount } = JSON.parse(await console.server.call("GET", "ns/operator/metrics"));
  await console.server.kill();
  await said.getByText("No answer for").waitFor();
  await console.server.start();
  await said.getByText(`Back, with all ${instanceCount} instances`).waitFor();
  // The browser reports each request that got no answer.
  tab.complaints.length = 0;
});

test("after a kill the page about it has the figures of the API, and nobody registers again", async (t) => {
  await console.server.kill();
  await console.server.start();
  const report = JSON.parse(await console.server.call("GET", "ns/operator/restore"));
  const tab = await console.open(t, "restart");
  assert.match(await headline(tab), /^Back after .+, with nothing lost$/);
  await tab.getByText(`${report.rows} records restored and verified`).waitFor();
  // All clients send beats every 5 s, except those that never sent any.
  const beating = tab.locator("#since .share");
  await becomes(async () => Number((await beating.textContent()).split(" / ")[0]) > 100, true);
  assert.equal(await tab.locator("#registered-again").textContent(), "0");
});

test("a first start and a server that stores nothing say so", async (t) => {
  const first = await console.startAnother();
  assert.equal(await headline(await console.open(t, "restart", { root: first.url })), "First start: nothing to bring back");
  const forgetful = await console.startAnother(["--durability", "off"]);
  const tab = await console.open(t, "restart", { root: forgetful.url });
  assert.equal(await headline(tab), "Nothing is stored: a restart forgets everything");
  await tab.getByText("nacre.store.durability=synced").waitFor();
});

test("a damaged store is not called whole", async (t) => {
  const server = await console.startAnother();
  await server.load({ services: 20, instances: 10 });
  await server.kill();
  await server.damage();
  await server.start();
  const report = JSON.parse(await server.call("GET", "ns/operator/restore"));
  assert.ok(report.skipped_rows > 0);
  const tab = await console.open(t, "restart", { root: server.url });
  assert.match(await headline(tab), new RegExp(`^Back after .+, but ${report.skipped_rows} records were damaged$`));
  await tab.getByText(`nacre store verify ${report.moved_aside}`).waitFor();
});

test("after damage, a lost configuration is published again, and then an operator ends the doubt", async (t) => {
  const server = await console.startAnother();
  const api = new Configurations(server);
  await api.publish("first", "x");
  await server.load({ services: 20, instances: 10 });
  await api.publish("lost", "x");
  await server.kill();
  await server.damage();
  await server.start();
  assert.equal(await api.read("never"), 503);
  const tab = await console.open(t, "editor?dataId=lost", { root: server.url });
  await tab.getByText("Configurations may have been lost").waitFor();
  await tab.getByRole("textbox", { name: "Content", exact: true }).fill("again");
  await tab.getByRole("button", { name: "Review and publish" }).click();
  await tab.getByRole("button", { name: "Publish", exact: true }).click();
  await tab.waitForURL(/\/configuration\?/);
  await tab.getByRole("button", { name: "All are back" }).click();
  await tab.getByRole("button", { name: "Confirm" }).click();
  await tab.locator("#doubt").waitFor({ state: "detached" });
  assert.deepEqual([await api.read("lost"), await api.read("never")], ["again", 404]);
});
