// Tests that refusals and plans speak the language of the page, and that long names fit on a phone.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LANGUAGES, NARROW, overhang } from "./browser.mjs";
import { Configurations, expectRefusals } from "./configurations.mjs";
import { PASSWORD, logIn, useConsole } from "./console.mjs";
import { STAYS_WITHOUT_BEATS } from "./data.mjs";

const console = useConsole();
const confirm = (tab) => tab.locator("dialog[open] menu button:not([type=button])").last().click();

/** Fails unless `text` is in this language, and has nothing of the API or the command line. The names in it are numbers. */
function assertSpoken(text, language) {
  assert.doesNotMatch(text, / --\w|caused:|Exception|force=true|!$|服务器消息/);
  if (language === "zh") assert.doesNotMatch(text.replaceAll(/public|DEFAULT_GROUP|name=value|\.(yaml|sql|zip)/g, ""), /[a-z]{3}/);
  else assert.match(text, /^[\s!-~“”…→–]+$/);
}

/** A page, the dialog on it, and the values that the API refuses. */
const REFUSALS = [
  ["services", "new", { serviceName: "1" }],
  ["services", "new", { serviceName: "2", metadata: "{3" }],
  ["service?serviceName=1", "add", { ip: "127.0.0.1", port: "9", clusterName: "4 5" }],
  ["switches", "switch-defaultCacheMillis", { value: "5" }],
  ["access?part=roles", "add", { role: "6", username: "7" }],
  ["access?part=permissions", "add", { role: "8", resource: "9:*:*" }],
];

for (const language of LANGUAGES) {
  test(`refusals and plans are put into words (${language})`, async (t) => {
    const server = await console.startProtected(), configurations = new Configurations(server, server.headers);
    await server.call("POST", "ns/service", { serviceName: "1" });
    const tab = await console.open(t, "", { root: server.url, language });
    for (const status of [400, 500]) expectRefusals(tab, status);
    await logIn(tab);
    const alert = () => tab.locator("dialog[open] [role=alert]:visible").textContent();
    for (const [page, dialog, values] of REFUSALS) {
      await tab.goto(server.url + page);
      await tab.locator(`[data-opens=${dialog}]`).click();
      for (const [name, value] of Object.entries(values)) await tab.locator(`dialog[open] [name=${name}]`).fill(value);
      await confirm(tab);
      assertSpoken(await alert(), language);
    }

    const choose = async (name, text) => {
      await tab.goto(`${server.url}configurations`);
      await tab.locator("#imports").click();
      await tab.locator("[type=file]").setInputFiles({ name, mimeType: "text/plain", buffer: Buffer.from(text) });
      await confirm(tab);
    };
    const checkPlan = async (count) => {
      await tab.locator("#plan[open] .entry").waitFor();
      const notes = await tab.locator("#plan .entry .note").allTextContents();
      assert.equal(notes.length, count, notes.join());
      for (const note of notes) assertSpoken(note.replaceAll(/nacos|YAML/g, ""), language);
    };
    await choose("1.zip", "PK\x03\x04");
    assertSpoken(await alert(), language);
    await choose("1.yaml", "1: [");
    await checkPlan(1);
    await confirm(tab);
    await tab.locator("#said a").waitFor();
    await configurations.publish("1.yaml", "1: 2");
    await configurations.publish({ dataId: "1.yaml", grayName: "5", grayRuleExp: "6=7" }, "1: 3");
    await choose("1.yaml", "1: 4");
    await checkPlan(2);
    await tab.goto(`${server.url}configurations?part=change-sets`);
    await tab.locator("[data-undoes]").click();
    await checkPlan(1);
  });

  test(`long names and an e-mail address as user name fit on a phone (${language})`, async (t) => {
    const server = await console.startProtected(), configurations = new Configurations(server, server.headers);
    const user = "operations.platform-team@subsidiary.example.com", long = "A_VERY_LONG_NAME_WITHOUT_A_PLACE_TO_BREAK_IT_".repeat(2);
    await server.call("POST", "auth/users", { username: user, password: PASSWORD });
    await server.call("POST", "auth/roles", { username: user, role: long.slice(0, 50) });
    await server.call("POST", "auth/permissions", { role: long.slice(0, 50), resource: "*:*:*", action: "rw" });
    await server.call("POST", "auth/permissions", { role: long.slice(0, 50), resource: `:${long}:*`, action: "r" });
    await server.call("POST", "console/namespaces", { customNamespaceId: long, namespaceName: long });
    const { accessToken } = JSON.parse(await server.call("POST", "auth/login", { username: user, password: PASSWORD }));
    const asUser = { Authorization: `Bearer ${accessToken}` }, instance = { namespaceId: long, serviceName: long, groupName: long, ip: "10.0.0.1", port: 80 };
    await server.call("POST", "ns/instance", { ...instance, metadata: JSON.stringify(STAYS_WITHOUT_BEATS) }, asUser);
    await server.call("POST", "maintenances", { ...instance, reason: long }, asUser);
    const key = { tenant: long, group: long, dataId: long, config_tags: long.slice(0, 60), appName: long };
    for (const text of ["1", "2"]) await configurations.publish(key, text, asUser);
    await configurations.publish({ ...key, tag: long.slice(0, 16) }, "3", asUser);
    const service = `serviceName=${long}&groupName=${long}`, configuration = `dataId=${long}&group=${long}`;
    const pages = ["./?", "services?", "services?q=10.0.0.1", `services?q=${long}`, `instance?${service}&ip=10.0.0.1&port=80`, "clients?", "clients?ip=10.0.0.1",
      ...["", "subscribers", "settings", "timeline", "code"].map((part) => `service?${service}&part=${part}`),
      ...["", "compare&with=public", "change-sets", "values", "contents&content=2"].map((part) => `configurations?part=${part}`),
      ...["", "history", "listeners", "variants"].map((part) => `configuration?${configuration}&part=${part}`),
      `editor?${configuration}`, "journal?", "namespaces?", "cluster?"];
    const faults = [];
    for (const [name, addresses] of [[user, pages], ["nacos", ["access?", "access?part=roles", "access?part=permissions", "namespaces?"]]]) {
      const tab = await console.open(t, "", { root: server.url, language, viewport: NARROW });
      await logIn(tab, name);
      for (const address of addresses) {
        await tab.goto(`${server.url}${address}&namespaceId=${long}`);
        const searchBox = await tab.locator(".find input[type=search]").boundingBox();
        if ((await overhang(tab)) || searchBox.width < 100) faults.push(address);
        for (const opener of await tab.locator(":is([data-opens], [data-plans]):visible").all()) {
          await opener.click();
          const dialog = tab.locator("dialog[open]");
          if (await dialog.evaluate((one) => one.scrollWidth > one.clientWidth)) faults.push(`${address} #${await dialog.getAttribute("id")}`);
          await tab.keyboard.press("Escape");
        }
      }
    }
    assert.deepEqual(faults.map((fault) => fault.replaceAll(long, "…")), []);
  });
}
