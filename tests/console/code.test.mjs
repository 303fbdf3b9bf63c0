// Tests the code for clients that the console shows. The code is copied from the page and run.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { useConsole } from "./console.mjs";

const console = useConsole();

const address = (parameters) => `service?${new URLSearchParams({ part: "code", ...parameters })}`;
const clients = (tab) => tab.getByRole("group", { name: "Client" }).getByRole("link");

test("the command for curl finds the instances, whatever the namespace is called", async (t) => {
  const service = { serviceName: "quoted", groupName: "PAY", namespaceId: `it's "A" & $B` };
  await console.clients.register({ ...service, ip: "10.0.0.1", port: 80 });
  const tab = await console.open(t, address(service));
  await clients(tab).getByText("curl").click();
  await tab.waitForURL(/client=curl/);
  const { stdout } = await promisify(execFile)("bash", ["-c", await tab.locator("main pre").textContent()]);
  assert.deepEqual(
    JSON.parse(stdout).hosts.map((host) => host.ip),
    ["10.0.0.1"],
  );
});

test("the code is copied as it is shown", async (t) => {
  const tab = await console.open(t, address({ serviceName: "order-service" }));
  await tab.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await clients(tab).getByText("Python").click();
  await tab.waitForURL(/client=Python/);
  await tab.getByRole("button", { name: "Copy" }).click();
  await tab.getByRole("status").getByText("Copied").waitFor();
  const copied = await tab.evaluate(() => navigator.clipboard.readText());
  assert.equal(copied, await tab.locator("main pre").textContent());
  assert.match(copied, new RegExp(`127.0.0.1:${console.server.port}`));
});

test("the code is copied where scripts have no clipboard, as without https", async (t) => {
  const tab = await console.open(t, address({ serviceName: "order-service", client: "curl" }));
  await tab.evaluate(() => Object.defineProperty(navigator, "clipboard", { value: undefined }));
  await tab.getByRole("button", { name: "Copy" }).click();
  const search = tab.getByLabel("Find a service, a configuration or an address");
  await search.press("Control+V");
  const shown = await tab.locator("main pre").textContent();
  // A field with a single line shows spaces instead of line breaks.
  assert.equal((await search.inputValue()).trim(), shown.replaceAll("\n", " ").trim());
});

test("a service of Dubbo has code for Dubbo instead of Spring Cloud", async (t) => {
  const tab = await console.open(t, address({ serviceName: "providers:com.acme.order.api.OrderWriteService:1.0.0:" }));
  const names = await clients(tab).allTextContents();
  assert.deepEqual(names, ["Dubbo", "Java", "Go", "Python", "Node.js", "curl"]);
  await tab.locator("main pre").getByText("ReferenceConfig<com.acme.order.api.OrderWriteService>").waitFor();
});
