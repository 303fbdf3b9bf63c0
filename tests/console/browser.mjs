// Runs Chromium with Playwright and collects everything that the browser complains about.
import assert from "node:assert/strict";
import { createRequire } from "node:module";

// The script `run` installs the packages outside of this folder.
const require = createRequire(process.env.CONSOLE_PACKAGES);
const { chromium } = require("playwright-core");
const axe = require("axe-core");

export const LANGUAGES = ["en", "zh"];
export const THEMES = ["light", "dark"];
export const WIDE = { width: 1280, height: 800 };
export const NARROW = { width: 390, height: 800 };

const LOCALES = { en: "en-US", zh: "zh-CN" };

/** Starts a browser in which the host names `localNames` point to this machine. */
export function openBrowser(localNames = []) {
  const rules = localNames.map((name) => `MAP ${name} 127.0.0.1`);
  // Chromium calls its vendor's services in the background, unless it can't resolve their names.
  rules.push("MAP * ~NOTFOUND", "EXCLUDE 127.*", "EXCLUDE localhost");
  const args = [`--host-resolver-rules=${rules.join(", ")}`];
  return chromium.launch({ executablePath: process.env.CHROMIUM, args });
}

/** Opens a tab for a new user with these preferences. `tab.complaints` collects the errors that the browser reports. */
export async function openTab(browser, { language = "en", theme = "light", viewport = WIDE, timeZone, userAgent } = {}) {
  const user = await browser.newContext({ locale: LOCALES[language], colorScheme: theme, viewport, timezoneId: timeZone, userAgent });
  const tab = await user.newPage();
  tab.complaints = [];
  const complain = (text) => tab.complaints.push(text);
  tab.on("console", (message) => complain(`console: ${message.text()} (${message.location().url})`));
  tab.on("pageerror", (error) => complain(`script: ${error.message}`));
  tab.on("response", (answer) => answer.ok() || complain(`${answer.status()} ${answer.url()}`));
  tab.on("requestfailed", (request) => {
    const { errorText } = request.failure();
    // When the browser leaves a page, its open requests fail. This is not an error.
    if (errorText !== "net::ERR_ABORTED") complain(`${errorText} ${request.url()}`);
  });
  tab.on("dialog", (dialog) => {
    complain(`a script opened a dialog: ${dialog.message()}`);
    dialog.dismiss();
  });
  return tab;
}

/** The problems that axe finds on the current page, one line for each element. */
export async function accessibilityFaults(tab) {
  // The content security policy of the pages forbids additional script elements. The browser's own tools can still run
  // scripts.
  await tab.evaluate(axe.source);
  const { violations } = await tab.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
  return violations.flatMap(({ id, nodes }) =>
    nodes.map((node) => `${id}: ${node.target} ${node.html.slice(0, 200)} ${node.failureSummary}`),
  );
}

/** The number of pixels that need sideways scrolling or are cut off: in the page, a menu, a card or a table. */
export function overhang(tab) {
  const hidden = (boxes) => Math.max(...boxes.map((box) => box.scrollWidth - box.clientWidth));
  return tab.locator("html, .side, .tabs, .pick, .wide, .card").evaluateAll(hidden);
}

/** Checks that the open page is accessible and fits on a phone, in Chinese and dark, and then in English and light. */
export async function assertUsable(tab) {
  for (const [value, colorScheme] of Object.entries({ zh: "dark", en: "light" })) {
    await tab.context().addCookies([{ name: "nacre-language", value, url: tab.url() }]);
    await tab.emulateMedia({ colorScheme });
    await tab.reload();
    assert.deepEqual(await accessibilityFaults(tab), [], value);
    await tab.setViewportSize(NARROW);
    assert.equal(await overhang(tab), 0, "pixels that need sideways scrolling");
    await tab.setViewportSize(WIDE);
  }
}
