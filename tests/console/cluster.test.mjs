// Tests the page about the cluster, with three nodes of which one is killed, and with a standalone node.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { accessibilityFaults, openBrowser, openTab } from "./browser.mjs";
import { STAYS_WITHOUT_BEATS } from "./data.mjs";
import { startCluster, startServer } from "./server.mjs";
import { becomes } from "./until.mjs";

let servers, browser;

before(async () => {
  [servers, browser] = await Promise.all([startCluster(3), openBrowser()]);
});

after(async () => {
  await browser?.close();
  await Promise.all(servers?.map((server) => server.remove()) ?? []);
});

const lineOf = (tab, server) => tab.locator(".servers details", { hasText: server.address });
const tile = (tab, title) => tab.locator(".tile", { hasText: title }).locator("strong");

test("three servers are listed with what the API says of them", async () => {
  const tab = await openTab(browser);
  await tab.goto(`${servers[0].url}cluster`);
  await becomes(() => tile(tab, "Failures tolerated").textContent(), "1 of 3 members");
  await lineOf(tab, servers[0]).getByText("this node").waitFor();
  const roles = () => tab.locator(".servers summary > :nth-child(3)").allTextContents();
  await becomes(async () => (await roles()).sort(), ["Raft rolefollower", "Raft rolefollower", "Raft roleleader"]);
  const metadata = async () => {
    const texts = await tab.locator(".servers pre").allTextContents();
    return texts.map((text) => ({ ...JSON.parse(text), lastRefreshTime: 0 }));
  };
  const nodes = async () => {
    const { data } = JSON.parse(await servers[0].call("GET", "core/cluster/nodes"));
    return data.map(({ extendInfo }) => ({ ...extendInfo, lastRefreshTime: 0 }));
  };
  await becomes(metadata, await nodes());
  assert.deepEqual(Object.keys((await metadata())[0].raftMetaData.metaDataMap), ["naming_persistent_service"]);
  assert.deepEqual(await accessibilityFaults(tab), []);
  await tab.context().close();
});

test("each service has one owner", async () => {
  const metadata = JSON.stringify(STAYS_WITHOUT_BEATS);
  for (let n = 0; n < 30; n++) {
    await servers[n % 3].call("POST", "ns/instance", { serviceName: `owned-${n}`, ip: "10.0.0.1", port: 80, metadata });
  }
  const tab = await openTab(browser);
  await tab.goto(`${servers[1].url}cluster`);
  const owned = async () => {
    const texts = await tab.locator(".servers summary > :last-child").allTextContents();
    return texts.map((text) => Number(text.match(/(\d+) services?, \d+ instances?$/)[1])).reduce((sum, count) => sum + count, 0);
  };
  await becomes(owned, 30);
  await tab.context().close();
});

test("a killed server turns DOWN, an open part stays open, and no further server may fail", async () => {
  const tab = await openTab(browser);
  await tab.goto(`${servers[0].url}cluster`);
  await lineOf(tab, servers[2]).getByText("UP", { exact: true }).waitFor();
  await lineOf(tab, servers[2]).locator("summary").click();
  await servers[2].kill();
  await lineOf(tab, servers[2]).getByText("DOWN", { exact: true }).waitFor();
  await becomes(() => tile(tab, "Failures tolerated").textContent(), "0 of 3 members");
  await tab.getByText("No further member may fail.").waitFor();
  await tab.getByText(`may be missing on ${servers[2].address}`).waitFor();
  assert.equal(await tab.getByText("all members have all changes").count(), 0);
  assert.equal(await lineOf(tab, servers[2]).getAttribute("open"), "");
  await servers[2].start();
  await becomes(() => tile(tab, "Failures tolerated").textContent(), "1 of 3 members");
  await tab.getByText("all members have all changes").waitFor();
  assert.deepEqual(tab.complaints, []);
  await tab.context().close();
});

test("a server that stands alone says how to make it three", async () => {
  const alone = await startServer();
  const tab = await openTab(browser);
  await tab.goto(`${alone.url}cluster`);
  await tab.getByRole("heading", { name: "From one server to three" }).waitFor();
  await tab.getByRole("listitem").getByText(`${alone.address}\n`).waitFor();
  await tab.context().close();
  await alone.remove();
});
