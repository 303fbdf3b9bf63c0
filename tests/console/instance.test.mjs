// Tests the page of one instance, and what operators change on the instances of connected clients.
import assert from "node:assert/strict";
import { test } from "node:test";
import { assertUsable } from "./browser.mjs";
import { useConsole } from "./console.mjs";
import { HOSTILE } from "./data.mjs";
import { VERSION, connectClient } from "./grpc.mjs";
import { takeOffline } from "./offline.mjs";
import { becomes } from "./until.mjs";

const ADDRESS = { ip: "127.0.1.1", port: 20880 };

const console = useConsole();

const open = (t, serviceName) => console.open(t, `instance?${new URLSearchParams({ serviceName, ...ADDRESS })}`);
const listed = async (serviceName) => (await console.server.instances(serviceName))[0];

async function edit(tab, fields, meanwhile = () => {}) {
  await tab.getByRole("button", { name: "Edit" }).click();
  await meanwhile();
  const dialog = tab.getByRole("dialog");
  for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label).fill(value);
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "hidden" });
}

test("an instance shows all its metadata in full, and its client", async (t) => {
  const pairs = Array.from({ length: 20 }, (_, number) => [`key-${10 + number}`, "getOrder,".repeat(number * 3)]);
  pairs.push(["note", HOSTILE]);
  const client = connectClient(t, console.server, "shop");
  await client.register("detailed", { ...ADDRESS, metadata: Object.fromEntries(pairs) });
  const tab = await console.open(t, "service?serviceName=detailed");
  await tab.getByRole("link", { name: "127.0.1.1:20880" }).click();
  await tab.locator("#client").getByText(VERSION).waitFor();
  await becomes(() => tab.locator("#metadata dl > *").allTextContents(), pairs.flat());
  await assertUsable(tab);
  client.close();
  await tab.getByText("It is not connected.").waitFor();
});

test("overrides stand beside the registered values until they are reset, whatever the service is called", async (t) => {
  const serviceName = `订单&#?+%41{}${HOSTILE.replaceAll(" ", "/")}`;
  const metadata = { zone: "a", protocol: "dubbo" };
  const entries = [metadata, { protocol: "tri" }].map((metadata) => ({ ...ADDRESS, metadata }));
  await connectClient(t, console.server, "shop").registerBatch(serviceName, entries);
  const tab = await console.open(t, "services?q=订单");
  await tab.getByRole("link", { name: serviceName }).click();
  await tab.getByRole("row", { name: "2 registrations" }).getByRole("link").click();
  await tab.locator("section", { hasText: "Registration 2" }).getByText("tri", { exact: true }).waitFor();
  await edit(tab, { Weight: "5", Metadata: "protocol=dubbo" });
  await tab.locator("#overrides").waitFor();
  await takeOffline(tab.locator("main"));
  const rows = [["Weight", "5", "1"], ["Online", "no", "yes"], ["Metadata zone", "not set", "a"]];
  await becomes(() => tab.locator("#overrides td").allTextContents(), rows.flat());
  await assertUsable(tab);

  await tab.getByRole("button", { name: "Reset" }).click();
  await tab.getByRole("dialog").getByRole("button", { name: "Reset" }).click();
  await tab.locator("#overrides").waitFor({ state: "hidden" });
  const after = await listed(serviceName);
  assert.deepEqual([after.weight, after.metadata], [1, metadata]);
});

const REGISTRATIONS = {
  connected: (t, name, metadata) => connectClient(t, console.server, "shop").register(name, { ...ADDRESS, metadata }),
  beating: (_, serviceName, metadata) =>
    console.clients.register({ serviceName, ...ADDRESS, metadata: JSON.stringify(metadata) }),
  persistent: (_, serviceName, metadata) =>
    console.server.call("POST", "ns/instance", {
      serviceName,
      ...ADDRESS,
      ephemeral: false,
      metadata: JSON.stringify(metadata),
    }),
};

for (const [serviceName, register] of Object.entries(REGISTRATIONS)) {
  test(`an edit of a ${serviceName} instance sets and removes single keys`, async (t) => {
    await register(t, serviceName, { kept: "1", changed: "1", removed: "1" });
    const consistencyType = serviceName === "persistent" ? "persist" : "ephemeral";
    const byColleague = () =>
      console.server.call("PUT", "ns/instance/metadata/batch", { serviceName, consistencyType, metadata: "kept=9" });
    await edit(await open(t, serviceName), { Metadata: "kept=1\nchanged=2\nadded=3" }, byColleague);
    assert.deepEqual((await listed(serviceName)).metadata, { kept: "9", changed: "2", added: "3" });
  });
}
