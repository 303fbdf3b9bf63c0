// Saves console.png and timeline.png for the README and the manual: node pictures.mjs FOLDER SECONDS.
// The nodes are in use for SECONDS before, so that the charts have something to show.
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { openBrowser, openTab } from "./browser.mjs";
import { Configurations } from "./configurations.mjs";
import { fill } from "./data.mjs";
import { connectClient } from "./grpc.mjs";
import { startServer } from "./server.mjs";

/** Small enough for a file of less than 150 KB. */
const SIZE = { width: 1280, height: 846 };
const GRPC_CLIENTS = 24;

const [folder, seconds] = process.argv.slice(2);
const browser = await openBrowser();
await Promise.all([saveOverview(seconds * 1000), saveTimeline(seconds * 500)]);
await browser.close();

/** Saves the overview of a node that has been killed, and then serves clients of both protocols during a deployment. */
async function saveOverview(durationMs) {
  const node = await startServer();
  const clients = await fill(node);
  const stops = [() => clients.stop(), await new Configurations(node).fill()];
  await node.kill();
  await node.start();
  for (let host = 1; host <= GRPC_CLIENTS; host++) {
    const client = connectClient({ after: (stop) => stops.push(stop) }, node, "checkout");
    await client.register("checkout", { ip: `10.0.30.${host}`, port: 8080 });
  }
  await clients.deploy(durationMs);
  const tab = await openTab(browser, { viewport: SIZE });
  await tab.goto(node.url);
  await tab.getByText("The last restart").waitFor();
  await tab.screenshot({ path: join(folder, "console.png") });
  stops.forEach((stop) => stop());
  await node.remove();
}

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
  const tab = await openTab(browser, { viewport: SIZE });
  await tab.goto(`${node.url}service?serviceName=payment&part=timeline&at=${at}`);
  await tab.screenshot({ path: join(folder, "timeline.png") });
  clearInterval(beats);
  await node.remove();
}
