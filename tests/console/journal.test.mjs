// Tests the page of the journal, the timeline of a service, and outages on the overview.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();

const metadata = JSON.stringify({ "preserved.heart.beat.timeout": "600000", "preserved.ip.delete.timeout": "900000" });

test("the filters narrow the journal, and an entry of a configuration leads to its diff", async (t) => {
  const key = { dataId: "told.yaml", group: "DEFAULT_GROUP" };
  for (const content of ["rate: 1", "rate: 2", "rate: 3"]) await console.server.call("POST", "cs/configs", { ...key, content });
  const tab = await console.open(t, "journal", { timeZone: "Asia/Kathmandu" });
  const rows = tab.locator("#entries tbody tr");
  await tab.getByRole("link", { name: "Older" }).click();
  await tab.getByLabel("Name contains").fill("TOLD");
  await becomes(() => rows.count(), 3);
  for (const [label, other] of [["Kind", "account"], ["In namespace", { index: 2 }]]) {
    await tab.getByLabel(label, { exact: true }).selectOption(other);
    await tab.getByText("No entry matches.").waitFor();
    await tab.getByLabel(label, { exact: true }).selectOption("");
    await becomes(() => rows.count(), 3);
  }
  await tab.getByLabel("To", { exact: true }).fill("2020-01-01T05:45");
  await tab.getByText("The journal only reaches back to").waitFor();
  assert.equal(new URL(tab.url()).searchParams.get("to"), String(Date.UTC(2020, 0, 1)));
  await tab.reload();
  assert.equal(await tab.getByLabel("To", { exact: true }).inputValue(), "2020-01-01T05:45");
  await tab.getByLabel("To", { exact: true }).fill("");
  await becomes(() => rows.count(), 3);
  await rows.nth(1).getByRole("link", { name: "told.yaml" }).click();
  await tab.locator(".diff tr.removed", { hasText: "rate: 1" }).waitFor();
  await tab.locator(".diff tr.added", { hasText: "rate: 2" }).waitFor();
});

test("a timeline has a bar for each instance, and a click shows the list of that moment", async (t) => {
  const server = await console.startAnother();
  const instance = (method, ip, more = {}) => server.call(method, "ns/instance", { serviceName: "past", ip, port: 80, ...more });
  for (const ip of ["10.0.0.1", "10.0.0.2", HOSTILE]) await instance("POST", ip, { metadata });
  const from = Date.now();
  await sleep(600);
  const middle = (from + Date.now()) / 2;
  await instance("PATCH", "10.0.0.1", { enabled: false });
  await instance("DELETE", "10.0.0.2");
  await server.call("POST", "cs/configs", { dataId: "d", group: "G", content: "a" });
  await sleep(400);
  await server.kill();
  await server.start();

  const tab = await console.open(t, "service?serviceName=past&part=timeline", { root: server.url });
  const bars = tab.locator(".timeline .bar");
  assert.deepEqual(await tab.locator(".timeline > code").allTextContents(), [`${HOSTILE}:80`, "10.0.0.1:80", "10.0.0.2:80"]);
  assert.deepEqual(await bars.evaluateAll((all) => all.map((bar) => bar.ariaLabel)), ["healthy", "taken offline", "gone"]);
  assert.equal(await bars.first().locator("rect.gap").count(), 1);
  assert.deepEqual(await Promise.all(["start", "published"].map((mark) => tab.locator(`circle.${mark}`).count())), [2, 1]);

  // With a fixed end, the timeline doesn't move between the measurement and the click.
  await tab.goto(`${tab.url()}&to=${Date.now()}`);
  const [begin, end] = await tab.locator(".timeline").evaluate(({ dataset }) => [Number(dataset.from), Number(dataset.to)]);
  const { width } = await bars.first().boundingBox();
  await bars.first().click({ position: { x: (width * (middle - begin)) / (end - begin), y: 8 } });
  await becomes(() => tab.locator("#then tbody .status").allTextContents(), ["healthy", "healthy", "healthy"]);

  await server.call("DELETE", "ns/service", { serviceName: "past" });
  await tab.reload();
  assert.equal(await tab.locator("#then tbody tr").count(), 3, "a service that is gone keeps its past");
});

test("an outage stands first with its cause and its subscribers, until it is dismissed", async (t) => {
  const server = await console.startAnother([], { NACRE_JOURNAL_OUTAGE_MS: "1000" });
  const short = JSON.stringify({ "preserved.heart.beat.interval": "500", "preserved.heart.beat.timeout": "1000", "preserved.ip.delete.timeout": "1000" });
  await server.call("POST", "ns/instance", { serviceName: "payment", ip: "10.0.0.1", port: 80, metadata: short });
  const subscription = { serviceName: "payment", udpPort: 9, clientIP: "127.0.0.1", app: "shop" };
  await server.call("GET", "ns/instance/list", subscription, { "User-Agent": "Nacos-Java-Client:v1.4.2" });
  const tab = await console.open(t, "", { root: server.url });
  const row = tab.locator("#attention tr").first();
  await row.getByText("outage", { exact: true }).waitFor();
  assert.match(await row.textContent(), /payment.*No usable instance since.*10\.0\.0\.1:80, its client stopped responding.*waiting: 1 · shop/);
  await row.getByRole("button", { name: "Dismiss" }).click();
  await tab.locator("#events li", { hasText: "dismissed" }).waitFor();
  await tab.locator("#attention .mark", { hasText: "outage" }).waitFor({ state: "hidden" });
});
