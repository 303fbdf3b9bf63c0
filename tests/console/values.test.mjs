// Tests the tab of values, and what the editor says about references.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LANGUAGES, NARROW, WIDE, accessibilityFaults, assertUsable } from "./browser.mjs";
import { Configurations, expectRefusals } from "./configurations.mjs";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const TAB = "configurations?part=values", SECRET = "Zq7-kW3xPv9JbR5t";
const SOURCE = 'host: "${nacre.value.host}"\npassword: "${nacre.value.password}"\n';

/** Starts a node that has a key for secrets. Returns its root and its configurations. */
async function start(values = []) {
  const server = await console.startAnother([], { NACRE_SECRETS_KEY: btoa("a key that only exists for tests") });
  for (const value of values) {
    const answer = await fetch(`${server.url}v1/cs/values`, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(value) });
    assert.ok(answer.ok, await answer.text());
  }
  return { root: server.url, api: new Configurations(server) };
}

async function save(tab, text) {
  await tab.getByRole("dialog").getByRole("textbox", { name: /^Text/ }).fill(text);
  await tab.getByRole("button", { name: "Save" }).click();
}

test("the tab sets, changes and deletes values, and keeps no secret", async (t) => {
  const { root, api } = await start(), long = `${HOSTILE}\n${"x".repeat(300)}`;
  const tab = await console.open(t, TAB, { root });
  for (const [name, kind, text] of [["host", "plain", long], ["password", "secret", SECRET], ["spare", "shared", "1"]]) {
    await tab.getByRole("button", { name: "New value" }).click();
    await tab.getByRole("textbox", { name: "Name" }).fill(name);
    await tab.getByRole("dialog").getByLabel("Kind").selectOption(kind);
    await save(tab, text);
    await tab.locator(`#value-${kind}-${name}`).waitFor();
  }
  await tab.getByText("any client can read").waitFor();
  await api.publish("shop.yaml", SOURCE);
  await tab.locator("#value-secret-password").getByRole("link", { name: "shop.yaml" }).waitFor();

  await tab.locator("#value-plain-host").getByRole("button", { name: "Set" }).click();
  await becomes(() => tab.locator("#value textarea").inputValue(), long);
  assert.deepEqual(await accessibilityFaults(tab), []);
  await save(tab, "db");
  await tab.locator("#value-secret-password").getByRole("button", { name: "Set" }).click();
  assert.equal(await tab.locator("#value textarea").inputValue(), "");
  expectRefusals(tab, 400);
  await save(tab, "");
  await tab.getByText("a secret can't be empty").waitFor();
  await save(tab, `${SECRET}2`);
  await becomes(() => api.read("shop.yaml"), `host: "db"\npassword: "${SECRET}2"\n`);
  await becomes(() => tab.locator("#value textarea").inputValue(), "");
  assert.ok(!(await tab.content()).includes(SECRET));

  await tab.locator("#value-shared-spare").getByRole("button", { name: "Delete" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await tab.locator("#value-shared-spare").waitFor({ state: "detached" });
  for (const [language, viewport] of LANGUAGES.flatMap((one) => [[one, WIDE], [one, NARROW]])) {
    await assertUsable(await console.open(t, TAB, { root, language, viewport }));
  }
});

test("the dialog only replaces the value that it has shown", async (t) => {
  const { root } = await start([{ name: "host", text: "one" }]), values = `${root}v1/cs/values`;
  const tab = await console.open(t, TAB, { root });
  expectRefusals(tab, 400);
  await tab.locator("#value-plain-host").getByRole("button", { name: "Set" }).click();
  await becomes(() => tab.locator("#value textarea").inputValue(), "one");
  await fetch(values, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ name: "host", text: "other" }) });
  await save(tab, "mine");
  await tab.getByText("has changed meanwhile").waitFor();
  await tab.keyboard.press("Escape");

  await tab.getByRole("button", { name: "New value" }).click();
  await tab.getByRole("textbox", { name: "Name" }).fill("host");
  await save(tab, "new");
  await tab.getByText("exists already").waitFor();
  assert.equal((await (await fetch(values)).json())[0].text, "other");
});

test("a slip in the tab is warned of, or can be undone", async (t) => {
  const { root, api } = await start([{ name: "host", text: "one" }, { name: "spare", text: "1" }, { namespaceId: "*", name: "region", text: "eu" }]);
  await api.publish("shop.yaml", 'host: "${nacre.value.host}"');
  for (let number = 0; number < 7; number++) {
    const body = new URLSearchParams({ tenant: "dev", group: "G", dataId: `a${number}.txt`, content: "${nacre.value.region}" });
    assert.ok((await fetch(`${root}v1/cs/configs`, { method: "POST", body })).ok);
  }
  const tab = await console.open(t, TAB, { root }), shared = tab.locator("#value-shared-region"), host = tab.locator("#value-plain-host");
  await shared.getByText("2 more").click();
  await shared.getByRole("link", { name: "dev/a6.txt" }).waitFor();
  await shared.getByText("Can't be deleted while it is in use").waitFor();
  assert.equal(await shared.getByRole("button", { name: "Delete" }).count(), 0);

  const change = async (from, to) => {
    await host.getByRole("button", { name: "Set" }).click();
    await becomes(() => tab.locator("#value textarea").inputValue(), from);
    await save(tab, to);
  };
  await change("one", "two \n\n");
  await becomes(() => api.read("shop.yaml"), 'host: "two"');
  await host.getByText("two").waitFor();
  await change("two", "\n");
  await tab.getByText("The text is empty").waitFor();
  assert.equal(await api.read("shop.yaml"), 'host: "two"');
  await tab.getByRole("button", { name: "Save anyway" }).click();
  await host.getByText("two").waitFor({ state: "detached" });
  await host.getByRole("button", { name: "Undo" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Bring back" }).click();
  await becomes(() => api.read("shop.yaml"), 'host: "two"');

  await tab.locator("#value-plain-spare").getByRole("button", { name: "Delete" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
  await tab.locator("#removed-values").getByText("spare").waitFor();
  await assertUsable(await console.open(t, TAB, { root, viewport: NARROW }));
  await tab.locator("#removed-values").getByRole("button", { name: "Bring back" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Bring back" }).click();
  await tab.locator("#value-plain-spare").waitFor();
  await tab.locator("#removed-values").waitFor({ state: "hidden" });
});

test("the editor shows values, names a missing one before the review, and asks before it drops a secret", async (t) => {
  const { root, api } = await start([{ name: "host", text: HOSTILE }, { name: "password", text: SECRET, secret: true }]);
  await api.publish("shop.yaml", SOURCE);
  const tab = await console.open(t, "editor?dataId=shop.yaml", { root });
  const text = tab.getByRole("textbox", { name: "Content", exact: true });
  const replace = async (content) => {
    for (const key of ["Control+a", "Delete"]) await text.press(key);
    await text.pressSequentially(content);
  };
  const review = () => tab.getByRole("button", { name: "Review and publish" }).click();
  await becomes(() => tab.locator("#references dd").allTextContents(), [HOSTILE, "(secret)"]);
  await assertUsable(tab);

  await replace("port: ${nacre.value.port}");
  await tab.locator("#syntax").getByText("These values are missing: port.").waitFor();
  await review();
  await tab.locator("#said").getByText("These values are missing: port.").waitFor();
  assert.equal(await tab.getByRole("dialog").count(), 0);

  await replace("port: 80");
  await review();
  await tab.getByRole("dialog").getByText("no longer refers to these secrets: password").waitFor();
  await tab.getByRole("button", { name: "Publish anyway" }).click();
  await tab.waitForURL(/\/configuration\?/);
  assert.equal(await api.read("shop.yaml"), "port: 80");
  await tab.getByRole("link", { name: "History" }).click();
  await tab.getByRole("button", { name: "Roll back" }).first().click();
  await tab.getByText("Its values are not rolled back").waitFor();
});
