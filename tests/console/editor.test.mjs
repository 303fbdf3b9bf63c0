// Tests the editor for configurations: publishing, exact bytes, syntax warnings, conflicts and variants.
import assert from "node:assert/strict";
import { test } from "node:test";
import { NARROW, WIDE, accessibilityFaults } from "./browser.mjs";
import { Configurations, changedLines, expectRefusals } from "./configurations.mjs";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { paste, publish, publishFor, review, textOf } from "./editor.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const api = () => new Configurations(console.server);

/** Publishes a text, and opens it in the editor with the cursor at its start. */
async function edit(t, key, content) {
  await api().publish(key, content);
  const tab = await console.open(t, `editor?dataId=${key.dataId ?? key}`);
  await textOf(tab).focus();
  return tab;
}

async function press(tab, ...keys) {
  for (const key of keys) await tab.keyboard.press(key);
}

test("a new configuration gets its format from its name, and is shown after it is published", async (t) => {
  const tab = await console.open(t, "configurations?namespaceId=dev");
  const loaded = await tab.evaluate(() => performance.getEntriesByType("resource").map(({ name }) => name).join());
  assert.doesNotMatch(loaded, /\.min\.js/, "the list needs no library");
  await tab.getByRole("link", { name: "New configuration" }).click();
  await textOf(tab).waitFor();
  await tab.getByLabel("Data ID").fill("shop.yml");
  assert.equal(await tab.getByLabel("Format").inputValue(), "yaml");
  await review(tab);
  await tab.getByText("The content must not be blank.").waitFor();
  await textOf(tab).pressSequentially("gs: /?\nport: 80"); // These keys are shortcuts outside of the editor.
  await review(tab);
  await becomes(() => changedLines(tab), ["+gs: /?", "+port: 80"]);
  assert.deepEqual(await accessibilityFaults(tab), []);
  await publish(tab);
  assert.equal(await api().read({ dataId: "shop.yml", tenant: "dev" }), "gs: /?\nport: 80");
  const colour = (part) => part.evaluate((element) => getComputedStyle(element).color);
  assert.notEqual(await colour(textOf(tab).getByText("port", { exact: true })), await colour(textOf(tab)), "highlighting");
  await tab.locator(".cm-lineNumbers").getByText("2", { exact: true }).waitFor();
});

test("opening and saving changes no byte and no detail", async (t) => {
  const details = { type: "properties", appName: "shop", desc: "two\r\nlines", config_tags: "a,b", use: "u", effect: "e", schema: "s\n" };
  const texts = ["\uFEFFcrlf \r\nlf\t\ncr\rnul\0 +%41&\u0085\u2028\u00A0😀\r\r\n\n  ", "\nleading newline\r"];
  for (const [n, text] of texts.entries()) {
    const tab = await edit(t, { dataId: `exact-${n}`, ...details }, text);
    const before = await api().details(`exact-${n}`);
    await review(tab);
    await tab.getByText("There is no difference.").waitFor();
    await publish(tab);
    assert.equal(await api().read(`exact-${n}`), text);
    assert.deepEqual({ ...(await api().details(`exact-${n}`)), modifyTime: 0 }, { ...before, modifyTime: 0 });
  }
});

test("an edit keeps the other line ends, and a new line gets the usual one", async (t) => {
  const tab = await edit(t, "ends", "\uFEFFa\0=1\r\nb=2\nc=3\rd\ne=5\r\nf=6\r\ng=7\r\n");
  await press(tab, "End", "0", "Enter", "x");
  await press(tab, "ArrowDown", "End", "Delete", "Control+z"); // The LF after "b=2" is removed and put back.
  await press(tab, "ArrowDown", "ArrowDown", "End", "Backspace"); // Without "d", its LF would follow a CR.
  await review(tab);
  await becomes(() => changedLines(tab), ["−‹U+FEFF›a␀=1", "+‹U+FEFF›a␀=10", "+x", "−d LF", "+ CRLF"]);
  await publish(tab);
  assert.equal(await api().read("ends"), "\uFEFFa\0=10\r\nx\r\nb=2\nc=3\r\r\ne=5\r\nf=6\r\ng=7\r\n");
});

test("a broken text gets a warning with its line, and can still be published", async (t) => {
  const tab = await edit(t, "broken", "x");
  const warning = () => tab.locator("#syntax").evaluate((note) => note.firstChild?.textContent ?? "");
  for (const [type, text, expected] of [
    ["yaml", "a:\n\tb: secret", "YAML, line 2, column 1: A tab is not allowed here. Use spaces."],
    ["yaml", "a: 'x\ny'\n---\na: !own {}\n", ""],
    ["json", "[\n".repeat(1_000), "JSON, line 201, column 1: The text is nested more than 200 levels deep."],
    ["text", "[", ""],
    ["xml", "<a>\n<b>\n</a>", "XML, line 3, column 1: The end tag doesn't match the open element."],
  ]) {
    await tab.getByLabel("Format").selectOption(type);
    await paste(tab, text);
    await becomes(warning, expected);
  }
  assert.equal(await tab.locator(".cm-fault").textContent(), "</a>");
  await review(tab);
  await tab.getByRole("dialog").getByText("XML, line 3, column 1").waitFor();
  await publish(tab);
  assert.equal(await api().read("broken"), "<a>\n<b>\n</a>");
});

test("a warning doesn't cover the line that is being typed", async (t) => {
  const tab = await edit(t, "long.yaml", Array.from({ length: 60 }, (_, number) => `key${number}: 1\n`).join(""));
  for (const viewport of [WIDE, NARROW]) {
    await tab.setViewportSize(viewport);
    await press(tab, "Control+End", "Enter");
    await tab.keyboard.type('greeting: "hello');
    await tab.locator("#syntax").waitFor();
    const [line, bar] = [tab.locator(".cm-line").last(), tab.locator("#draft > footer")];
    const isAbove = async ([one, other]) => one.y + one.height <= other.y;
    await becomes(async () => isAbove(await Promise.all([line.boundingBox(), bar.boundingBox()])), true);
    await press(tab, "Shift+Home", "Backspace");
    await tab.locator("#syntax").waitFor({ state: "hidden" });
  }
});

test("a text without a type is checked and highlighted by the extension of its name", async (t) => {
  const tab = await edit(t, "untyped.yaml", "password: !abc");
  assert.equal(await tab.getByLabel("Format").inputValue(), "yaml");
  await tab.getByText("YAML, line 1, column 11: The tag is unknown").waitFor();
  const viewer = await console.open(t, "configuration?dataId=untyped.yaml");
  assert.equal(await viewer.locator("[data-text]").getAttribute("data-type"), "yaml");
});

test("a text of 8 MiB is checked, and can be edited up to the limit", async (t) => {
  const text = `${"key: 0123456789abcdefghijklmnopqrstuvwxyz0123456789abcdefghijk\r\n".repeat(1 << 17).slice(0, -3)}\r\n`;
  const tab = await edit(t, { dataId: "huge", type: "yaml" }, text);
  await tab.getByText("YAML, line 2, column 1: The key occurs twice.").waitFor();
  await press(tab, "x", "y");
  await review(tab);
  await tab.getByText("The content may have at most 8 MiB.").first().waitFor();
  await textOf(tab).press("Backspace");
  await review(tab);
  await tab.getByText("Lines added: 1, removed: 1").waitFor();
  await publish(tab);
  assert.ok((await api().read("huge")) === `x${text}`);
});

test("nothing is overwritten unseen when somebody else has published meanwhile", async (t) => {
  const tab = await edit(t, "shared", "a=1\n");
  expectRefusals(tab, 500);
  await press(tab, "End", "0");
  await api().publish("shared", "a=2\n");
  await tab.getByText("Somebody else has changed this configuration meanwhile.").waitFor();
  await review(tab);
  await tab.getByText("Somebody else has published meanwhile (127.0.0.1").waitFor();
  assert.deepEqual(await changedLines(tab), ["−a=2", "+a=10"]);

  await api().publish("shared", `${HOSTILE}\n`); // Only compare-and-set can notice this one.
  await tab.getByRole("button", { name: "Publish anyway" }).click();
  await becomes(() => changedLines(tab), [`−${HOSTILE}`, "+a=10"]);
  assert.equal(await api().read("shared"), `${HOSTILE}\n`);
  await publish(tab, "Publish anyway");
  assert.equal(await api().read("shared"), "a=10\n");
});

test("a draft outlasts a page that the node refuses", async (t) => {
  const tab = await edit(t, "draft", "a");
  await press(tab, "b");
  const body = await (await tab.request.get(`${console.server.url}configuration?dataId=none`)).text();
  await tab.route(/editor\?/, (route) => route.fulfill({ body, contentType: "text/html" }));
  await tab.evaluate("refresh()");
  assert.equal(await textOf(tab).textContent(), "ba");
});

test("a new configuration doesn't replace one that appears under its name", async (t) => {
  const tab = await console.open(t, "editor");
  expectRefusals(tab, 500);
  await paste(tab, "mine");
  await tab.getByLabel("Data ID").fill("taken");
  await review(tab);
  await becomes(() => changedLines(tab), ["+mine"]);
  await api().publish("taken", "theirs");
  await tab.getByRole("button", { name: "Publish", exact: true }).click();
  await tab.getByText("This configuration exists already").waitFor();
  assert.equal(await api().read("taken"), "theirs");
});

test("a beta text is published for some addresses, ended, and published for all", async (t) => {
  const tab = await edit(t, "trial", "old");
  const publishBeta = async (text) => {
    await publishFor(tab, text, "Clients at addresses (beta)", /^Addresses/, "127.0.0.1, 10.0.0.9");
    await publish(tab, "Publish as gray release");
    await becomes(() => changedLines(tab), ["−old", `+${text}`]);
    assert.deepEqual([await api().read("trial"), (await api().details("trial")).content], [text, "old"]);
  };
  await publishBeta("first");
  await tab.getByText("127.0.0.1,10.0.0.9").waitFor();
  await tab.getByRole("button", { name: "Stop" }).click();
  await tab.locator("#current").waitFor();
  assert.equal(await api().read("trial"), "old");

  await tab.getByRole("link", { name: "Edit" }).click();
  await tab.waitForURL(/editor/);
  await publishBeta("second");
  await tab.locator("#variants").getByRole("link", { name: "Edit" }).click();
  await review(tab);
  await tab.getByLabel("Publish for").selectOption({ label: "All clients" });
  await publish(tab);
  assert.equal((await api().details("trial")).content, "second");
  assert.equal(JSON.parse(await api().read({ dataId: "trial", beta: true })).data, null);
});

test("a rule shows whom it would reach, and its variant is promoted", async (t) => {
  const tab = await edit(t, "canary", "old"), stop = new AbortController();
  t.after(() => stop.abort());
  const polls = (async () => {
    while (!stop.signal.aborted) await api().listen("canary", await api().read("canary"), stop.signal);
  })();
  const rule = tab.getByRole("dialog").getByLabel(/^Rule/);
  await publishFor(tab, "new", "Clients with labels", /^Rule/, "zone=a");
  await tab.getByText("It would reach 0 of 1 listener.").waitFor();
  await rule.fill("zone=a||ClientIp=127.0.0.1");
  await tab.getByText("It would reach 1 of 1 listener: 127.0.0.1 (web-shop)").waitFor();
  await publish(tab, "Publish as gray release");
  await tab.locator("#variants").getByText("1 of 1").waitFor();
  await tab.getByRole("button", { name: "Promote" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Promote" }).click();
  await tab.locator("#current").waitFor();
  assert.equal((await api().details("canary")).content, "new");
  await tab.getByRole("link", { name: "History" }).click();
  await becomes(() => tab.locator("#history tbody tr").count(), 4);
  stop.abort();
  await polls;
});

test("a variant is not replaced unseen", async (t) => {
  const tab = await edit(t, "taken", "old");
  await api().publish({ dataId: "taken", grayName: "canary", grayRuleExp: "ClientIp=127.0.0.1" }, "theirs");
  await publishFor(tab, "mine", "Clients with labels", /^Rule/, "team=b");
  await tab.getByRole("button", { name: "Publish as gray release" }).click();
  await tab.getByText("This would replace the gray release canary").waitFor();
  assert.equal(await api().read("taken"), "theirs");
  await publish(tab, "Publish as gray release");
  assert.equal(await api().read("taken"), "old");
});

test("Tab indents the selected lines and changes no other byte, and Escape leaves the editor", async (t) => {
  const tab = await edit(t, "steps.yaml", "\uFEFFa: 1\r\n\nb: 2\n    c: 3\n");
  await press(tab, "Shift+ArrowDown", "Shift+ArrowDown", "Shift+ArrowDown", "Tab", "ArrowRight", "Shift+Tab", "Control+End", "Tab");
  await tab.keyboard.type("d: 4");
  // The first Escape only closes the search.
  await press(tab, "Control+f", "Escape", "Control+a", "Escape");
  assert.equal(await tab.evaluate(() => document.activeElement.id), "fills");
  await review(tab);
  await publish(tab);
  assert.equal(await api().read("steps.yaml"), "\uFEFF  a: 1\r\n\n  b: 2\n  c: 3\n  d: 4");
  await textOf(tab).press("Tab");
  assert.equal(await textOf(tab).evaluate((content) => content.matches(":focus")), false, "Tab leaves a text that is only shown");
});

test("the editor fills the window, also after a refresh, until Escape is pressed outside of the text", async (t) => {
  const tab = await edit(t, "tabs.xml", "<a>\n\t<b/>\n</a>\n");
  await tab.getByRole("button", { name: "Full window" }).click();
  await tab.evaluate(() => new Promise((resolve) => document.addEventListener("refreshed", resolve)));
  const { x, y, width, height } = await tab.locator(".text").boundingBox();
  assert.ok(x === 0 && y <= 1 && width === WIDE.width && height > WIDE.height - 60, `${[x, y, width, height]}`);
  assert.deepEqual(await accessibilityFaults(tab), []);
  await press(tab, "Tab", "Escape", "Escape");
  await tab.getByLabel("Format").waitFor();
  await tab.getByRole("button", { name: "Full window" }).click();
  await review(tab);
  await publish(tab);
  assert.equal(await api().read("tabs.xml"), "\t<a>\n\t<b/>\n</a>\n");
});

test("the review names the namespace, and the choice of a diff side by side is remembered", async (t) => {
  await console.server.call("POST", "console/namespaces", { customNamespaceId: "7c1f", namespaceName: "shop-prod" });
  await api().publish({ dataId: "sides.yaml", tenant: "7c1f" }, "a: 1\nb: 2\n");
  const tab = await console.open(t, "editor?dataId=sides.yaml&namespaceId=7c1f");
  await paste(tab, "a: 1\nb: 3\nc: 4\n");
  await review(tab);
  await tab.getByText("shop-prod / DEFAULT_GROUP / sides.yaml").waitFor();
  await tab.getByRole("button", { name: "Side by side" }).click();
  const sides = async () => (await tab.locator(".paired td.line").allTextContents()).join("|"), expected = "a: 1|a: 1|b: 2|b: 3||c: 4";
  assert.equal(await sides(), expected);
  assert.deepEqual(await accessibilityFaults(tab), []);
  await publish(tab);
  await tab.getByRole("link", { name: /^History/ }).click();
  await becomes(sides, expected);
  await tab.getByRole("button", { name: "Side by side", pressed: true }).click();
  assert.deepEqual(await changedLines(tab), ["−b: 2", "+b: 3", "+c: 4"]);
});
