// Uses the editor for configurations as a user does.

export const textOf = (tab) => tab.getByRole("textbox", { name: "Content", exact: true });
export const review = (tab) => tab.getByRole("button", { name: "Review and publish" }).click();

export async function paste(tab, text) {
  await textOf(tab).press("Control+a");
  await textOf(tab).evaluate((content, text) => {
    const clipboardData = new DataTransfer();
    clipboardData.setData("text/plain", text);
    content.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true, cancelable: true }));
  }, text);
}

export async function publish(tab, name = "Publish") {
  await tab.getByRole("dialog").getByRole("button", { name, exact: true }).click();
  await tab.waitForURL(/\/configuration\?/);
}

export async function publishFor(tab, text, audience, label, rule) {
  await paste(tab, text);
  await review(tab);
  await tab.getByLabel("Publish for").selectOption({ label: audience });
  await tab.getByRole("dialog").getByLabel(label).fill(rule);
}
