// Saves the first chart in a report of `nacre bench` or `nacre drill`: node chart.mjs REPORT.html PICTURE.png
import { readFile } from "node:fs/promises";
import { WIDE, openBrowser } from "./browser.mjs";

const [report, path] = process.argv.slice(2);
const browser = await openBrowser();
const tab = await browser.newPage({ viewport: WIDE, deviceScaleFactor: 1.5 });
await tab.setContent(await readFile(report, "utf8"));
await tab.addStyleTag({ content: "figure { padding: 16px; margin: 16px -16px; }" });
await tab.locator("figure").first().screenshot({ path });
await browser.close();
