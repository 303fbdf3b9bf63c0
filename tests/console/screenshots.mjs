// Saves a picture of every page in both themes, one in Chinese, and one for a phone:
// node screenshots.mjs FOLDER [SECONDS]. The registry is in use for SECONDS before, so that the charts have something to show.
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { NARROW, THEMES, openBrowser, openTab } from "./browser.mjs";
import { Configurations } from "./configurations.mjs";
import { fill } from "./data.mjs";
import { PAGES } from "./pages.mjs";
import { startServer } from "./server.mjs";

const [folder, seconds = 0] = process.argv.slice(2);
const services = PAGES.find((page) => page.name === "services");

await mkdir(folder, { recursive: true });
const server = await startServer();
const clients = await fill(server);
const stopListening = await new Configurations(server).fill();
const browser = await openBrowser();

await server.kill();
await server.start();
await clients.deploy(seconds * 1000);

for (const page of PAGES) {
  for (const theme of THEMES) await save(await open(page, { theme }), `${page.name}-${theme}`);
}
await save(await open(services, { language: "zh" }), "services-chinese");
await save(await open(services, { viewport: NARROW }), "services-phone");

await browser.close();
clients.stop();
stopListening();
await server.remove();

async function open({ address, shows = "main" }, preferences) {
  const tab = await openTab(browser, preferences);
  await tab.goto(server.url + address);
  await tab.locator(shows).first().waitFor();
  return tab;
}

async function save(tab, name) {
  const path = join(folder, `${name}.png`);
  await tab.screenshot({ path, fullPage: true });
  console.log(path);
  await tab.context().close();
}
