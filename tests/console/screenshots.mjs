// Saves a picture of every page in both themes, one in Chinese, one for a phone, and readme.png and timeline.png for the manual:
// node screenshots.mjs FOLDER [SECONDS]. The registry is in use for SECONDS before, so that the charts have something to show.
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { NARROW, THEMES, openBrowser, openTab } from "./browser.mjs";
import { Configurations } from "./configurations.mjs";
import { fill } from "./data.mjs";
import { PAGES } from "./pages.mjs";
import { startServer } from "./server.mjs";

/** Small enough for a file of less than 150 KB. */
const README_SIZE = { width: 1120, height: 740 };

const [folder, seconds = 0] = process.argv.slice(2);
const [overview, services] = ["overview", "services"].map((name) => PAGES.find((page) => page.name === name));

await mkdir(folder, { recursive: true });
const server = await startServer();
const clients = await fill(server);
const stopListening = await new Configurations(server).fill();
const browser = await openBrowser();

// An open page notices a restart. It stays open while the registry is used.
const witness = await open(overview, { viewport: README_SIZE });
await server.kill();
await witness.getByText("No answer for").waitFor();
await server.start();
await witness.getByText("No answer for").waitFor({ state: "hidden" });
await clients.deploy(seconds * 1000);
await save(witness, "readme", { fullPage: false });

await saveTimeline(seconds * 1000);

for (const page of PAGES) {
  for (const theme of THEMES) await save(await open(page, { theme }), `${page.name}-${theme}`);
}
await save(await open(services, { language: "zh" }), "services-chinese");
await save(await open(services, { viewport: NARROW }), "services-phone");

await browser.close();
clients.stop();
stopListening();
await server.remove();

/** Lets a service go through a rollout, a drain, missing beats and a restart of the node, and saves its timeline. */
async function saveTimeline(durationMs) {
  const node = await startServer(), beating = new Set(), key = (host) => ({ serviceName: "payment", ip: `10.0.3.${host}`, port: 8080 });
  const metadata = (version) => JSON.stringify({ version, "preserved.heart.beat.interval": "500", "preserved.heart.beat.timeout": "2000" });
  const register = (host, version) => node.call("POST", "ns/instance", { ...key(host), metadata: metadata(version) }).then(() => beating.add(host));
  const drain = (host) => node.call("PATCH", "ns/instance", { ...key(host), enabled: false });
  const remove = (host) => beating.delete(host) && node.call("DELETE", "ns/instance", key(host));
  const publish = (content) => node.call("POST", "cs/configs", { dataId: "payment.yaml", group: "DEFAULT_GROUP", content });
  const beats = setInterval(() => beating.forEach((host) => node.call("PUT", "ns/instance/beat", key(host)).catch(() => {})), 400);
  let at = 0;
  const steps = [
    () => Promise.all([11, 12, 13].map((host) => register(host, "1.7"))), () => publish("retries: 2"),
    () => register(21, "1.8"), () => drain(11), () => remove(11), () => register(22, "1.8"), () => drain(12), () => remove(12),
    () => node.kill(), () => node.start(), () => publish("retries: 0"), () => beating.delete(22), () => {}, () => { at = Date.now(); },
    () => publish("retries: 2").then(() => beating.add(22)), () => {},
  ];
  for (const step of steps) await Promise.all([step(), sleep(durationMs / steps.length)]);
  const tab = await openTab(browser, { viewport: README_SIZE });
  await tab.goto(`${node.url}service?serviceName=payment&part=timeline&at=${at}`);
  await save(tab, "timeline", { fullPage: false });
  clearInterval(beats);
  await node.remove();
}

async function open({ address, shows = "main" }, preferences) {
  const tab = await openTab(browser, preferences);
  await tab.goto(server.url + address);
  await tab.locator(shows).first().waitFor();
  return tab;
}

async function save(tab, name, { fullPage = true } = {}) {
  const path = join(folder, `${name}.png`);
  await tab.screenshot({ path, fullPage });
  console.log(path);
  await tab.context().close();
}
