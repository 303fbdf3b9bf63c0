// Tests creating, renaming and deleting namespaces. Their services must be kept.
import assert from "node:assert/strict";
import { test } from "node:test";
import { useConsole } from "./console.mjs";
import { becomes } from "./until.mjs";

const console = useConsole();

/** The names of all namespaces by ID, as the API shows them. */
const names = async () => {
  const { data } = JSON.parse(await console.server.call("GET", "console/namespaces"));
  return Object.fromEntries(data.map((one) => [one.namespace, one.namespaceShowName]));
};
const rowOf = (tab, id) => tab.locator(`tr[id="n-${id}"]`);

test("a namespace is made, renamed and deleted", async (t) => {
  const tab = await console.open(t, "namespaces");
  const dialog = tab.getByRole("dialog");
  await tab.getByRole("button", { name: "New namespace" }).click();
  await dialog.getByLabel("Name").fill("Quality");
  await dialog.getByLabel("ID").fill("qa");
  await dialog.getByLabel("Description").fill("for tests");
  await dialog.getByRole("button", { name: "Create" }).click();
  await rowOf(tab, "qa").getByText("for tests").waitFor();
  assert.equal((await names()).qa, "Quality");

  for (const name of ["Quality assurance", "Tests"]) {
    const before = (await names()).qa;
    await rowOf(tab, "qa").getByRole("button", { name: "Rename" }).click();
    assert.equal(await dialog.getByLabel("Name").inputValue(), before);
    await dialog.getByLabel("Name").fill(name);
    await dialog.getByRole("button", { name: "Save" }).click();
    await rowOf(tab, "qa").getByRole("link", { name }).waitFor();
  }
  assert.equal((await names()).qa, "Tests");

  await console.server.call("POST", "cs/configs", { tenant: "qa", dataId: "a", group: "G", content: "1" });
  await becomes(() => rowOf(tab, "qa").locator("td.num").last().textContent(), "1");
  await rowOf(tab, "qa").getByRole("button", { name: "Delete" }).click();
  assert.equal(await dialog.locator("output[name=configurations]").textContent(), "1");
  await console.server.call("DELETE", "cs/configs", { tenant: "qa", dataId: "a", group: "G" });
  await dialog.getByText("All services stay").waitFor();
  await dialog.getByRole("button", { name: "Delete" }).click();
  await rowOf(tab, "qa").waitFor({ state: "detached" });
  assert.equal("qa" in (await names()), false);
});

test("an id is checked while it is typed", async (t) => {
  const tab = await console.open(t, "namespaces");
  await tab.getByRole("button", { name: "New namespace" }).click();
  const dialog = tab.getByRole("dialog");
  await dialog.getByLabel("Name").fill("Another one");
  await dialog.getByLabel("ID").fill("a b");
  await dialog.getByRole("alert").getByText("only letters, digits, _ and -").waitFor();
  await dialog.getByLabel("ID").fill("dev");
  await dialog.getByRole("alert").getByText("This ID is taken.").waitFor();
  await dialog.getByRole("button", { name: "Create" }).click();
  assert.equal(await dialog.isVisible(), true, "it is not sent");
  await dialog.getByLabel("ID").fill("dev2");
  await dialog.getByRole("alert").waitFor({ state: "hidden" });
});

test("a namespace that only clients know is listed, and can be named; its services outlive the name", async (t) => {
  const service = { namespaceId: "team-7", serviceName: "hidden", ip: "10.0.0.1", port: 80, ephemeral: false };
  await console.server.call("POST", "ns/instance", service);
  const tab = await console.open(t, "namespaces");
  const dialog = tab.getByRole("dialog");
  await rowOf(tab, "team-7").getByText("no name").waitFor();
  await rowOf(tab, "team-7").getByRole("button", { name: "Add a name" }).click();
  await dialog.getByLabel("Name").fill("Team seven");
  await dialog.getByRole("button", { name: "Save" }).click();
  await rowOf(tab, "team-7").getByRole("link", { name: "Team seven" }).waitFor();
  await rowOf(tab, "team-7").getByRole("button", { name: "Delete" }).click();
  await dialog.getByRole("button", { name: "Delete" }).click();
  await rowOf(tab, "team-7").getByText("no name").waitFor();
  await rowOf(tab, "team-7").getByRole("link", { name: "team-7" }).click();
  await becomes(() => tab.locator("tbody td:first-child a").allTextContents(), ["hidden"]);
});
