// Tests that an undecided node is safe from DNS rebinding. A web site serves a page, and then lets its host name point to
// the user's machine. The browser takes the node for that site, so the page may read whatever the node answers.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, before, test } from "node:test";
import { openBrowser, openTab } from "./browser.mjs";
import { STAYS_WITHOUT_BEATS } from "./data.mjs";
import { startServer } from "./server.mjs";
import { takeOffline } from "./offline.mjs";
import { becomes } from "./until.mjs";

const FOREIGN_NAME = "rebound.example";
const CONFIGURATION = { dataId: "database.properties", group: "DEFAULT_GROUP" };
const SECRET = "password=tea-or-two";
// Firefox lets a page set this header. Chromium doesn't, so the tab's context sets it instead.
const AGENTS = [undefined, "Nacos-Java-Client:v1.4.8", "Nacos-Server:1.4.8", "curl/8.5.0"];
const LANGUAGES = [undefined, "", "*"];
const REFERRER_POLICIES = [undefined, "no-referrer"];

let browser;

before(async () => {
  browser = await openBrowser([FOREIGN_NAME]);
});

after(() => browser?.close());

async function startNode(t, variables) {
  const node = await startServer([], variables);
  t.after(() => node.remove());
  await node.call("POST", "cs/configs", { ...CONFIGURATION, content: SECRET });
  return node;
}

/** Loads a site's page from the node's port under the foreign name. Then the node takes that port back. */
async function openReboundPage(t, node, userAgent) {
  await node.kill();
  const site = createServer((_, answer) => answer.setHeader("Content-Type", "text/html").end("<title>Win</title>"));
  await once(site.listen(node.port, "127.0.0.1"), "listening");
  const tab = await openTab(browser, { userAgent });
  t.after(() => tab.context().close());
  try {
    await tab.goto(`http://${FOREIGN_NAME}:${node.port}/`);
  } finally {
    site.close();
    site.closeAllConnections();
  }
  assert.ok(await node.start());
  return tab;
}

/** The options of `fetch` with which a page can hide that it is one. */
function* disguises() {
  for (const referrerPolicy of REFERRER_POLICIES) {
    for (const language of LANGUAGES) {
      const headers = language === undefined ? {} : { "Accept-Language": language };
      for (const mode of ["cors", "same-origin"]) yield { referrerPolicy, headers, mode, cache: "no-store" };
    }
  }
}

/** Lets the page send a request to its own origin, and returns the status and the text of the answer. */
function send(tab, request, options) {
  const [method, path] = request.split(" ");
  const fetchText = async ([address, init]) => {
    const answer = await fetch(address, init);
    return { status: answer.status, text: await answer.text() };
  };
  return tab.evaluate(fetchText, [`/nacos/${path}`, { method, ...options }]);
}

const configs = `v1/cs/configs?${new URLSearchParams(CONFIGURATION)}`;
const REQUESTS = [
  `GET ${configs}`,
  `GET v3/client/cs/config?dataId=${CONFIGURATION.dataId}&groupName=${CONFIGURATION.group}`,
  "GET v1/ns/service/list?pageNo=1&pageSize=10",
  "GET v1/ns/distro/datums",
  "GET services",
  "GET backup",
  `POST ${configs}&content=forged`,
  `DELETE ${configs}`,
  "POST v1/ns/instance?serviceName=forged&ip=10.0.0.1&port=80",
];

for (const agent of AGENTS) {
  test(`a page under a foreign name can neither read nor change anything as ${agent ?? "a browser"}`, async (t) => {
    const node = await startNode(t);
    const tab = await openReboundPage(t, node, agent);
    const admitted = [];
    for (const options of disguises()) {
      for (const request of REQUESTS) {
        const { status } = await send(tab, request, options);
        if (status !== 403) admitted.push(`${status} ${request} ${JSON.stringify(options)}`);
      }
    }
    assert.deepEqual(admitted, []);
    assert.equal(await node.call("GET", "cs/configs", CONFIGURATION), SECRET);
    assert.deepEqual(await node.instances("forged"), []);
  });
}

test("the same page reads the node if its name is allowed", async (t) => {
  const node = await startNode(t, { NACRE_HTTP_ALLOWED_HOSTS: FOREIGN_NAME });
  const tab = await openReboundPage(t, node);
  for (const options of disguises()) {
    assert.deepEqual(await send(tab, `GET ${configs}`, options), { status: 200, text: SECRET });
  }
});

test("a user who opens the console under a foreign name learns how to allow it", async (t) => {
  const node = await startNode(t);
  const tab = await openTab(browser);
  t.after(() => tab.context().close());
  const answer = await tab.goto(`http://${FOREIGN_NAME}:${node.port}/nacos/`);
  assert.equal(answer.status(), 403);
  assert.match(await answer.text(), /nacre\.http\.allowed-hosts/);
});

test("the console reads and changes the node under the name localhost", async (t) => {
  const node = await startNode(t);
  const metadata = JSON.stringify(STAYS_WITHOUT_BEATS);
  for (const ip of ["10.0.0.1", "10.0.0.2"]) await node.call("POST", "ns/instance", { serviceName: "orders", ip, port: 80, metadata });
  const tab = await openTab(browser);
  t.after(() => tab.context().close());
  await tab.goto(`http://localhost:${node.port}/nacos/service?serviceName=orders`);
  await takeOffline(tab.getByRole("row", { name: "10.0.0.1" }));
  await becomes(async () => (await node.instances("orders")).map(({ ip }) => ip), ["10.0.0.2"]);
  assert.deepEqual(tab.complaints, []);
});
