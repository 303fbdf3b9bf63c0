// Tests that all filters take the same patterns.
import { test } from "node:test";
import { Configurations } from "./configurations.mjs";
import { useConsole } from "./console.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();
const VALUES = ["Alpha-One", "Alpha_Two", "Beta-One"];
/** Each pattern with the number of values that it matches. Neighbours differ, so that an outdated page doesn't pass. */
const PATTERNS = [["aLPHA", 2], ["alpha*one", 1], ["*-one", 2], ["alpha_", 1], ["one*alpha", 0]];

test("each filter matches any part in any case, and takes a star for any text", async (t) => {
  const server = await console.startAnother();
  for (const [at, value] of VALUES.entries()) {
    await new Configurations(server).publish({ dataId: value, group: value, appName: value, config_tags: `x${at},${value}` }, value);
    await server.call("POST", "ns/service", { serviceName: value, groupName: value });
    await server.call("POST", "ns/instance", { serviceName: "s", ip: "127.0.0.1", port: at + 1, ephemeral: false, metadata: `k=${value}` });
  }
  await server.call("POST", "console/namespaces", { customNamespaceId: "other", namespaceName: "other" });
  for (const [address, rows, names] of [
    ["configurations", "#list tbody tr", ["dataId", "group", "appName", "config_tags", "content"]],
    ["configurations?part=compare&with=other", "#comparison details", ["dataId"]],
    ["services?state=all", "main tbody tr", ["q", "group"]],
    ["service?serviceName=s", "main tbody tr:has([name=each])", ["filter"]],
    ["journal?kind=configuration", "#entries tbody tr", ["name"]],
  ]) {
    for (const name of names) {
      const tab = await console.open(t, address, { root: server.url });
      for (const [pattern, count] of [...PATTERNS, ...(name === "config_tags" ? [["x0, beta", 2], ["x0*alpha", 0]] : [])]) {
        await tab.locator(`#filters [name=${name}]`).fill(pattern);
        await becomes(async () => `${address} ${name}=${pattern}: ${await tab.locator(rows).count()}`, `${address} ${name}=${pattern}: ${count}`);
      }
    }
  }
});
