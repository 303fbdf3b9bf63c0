// Sends the dialog that sets a value. Its text goes in a body of JSON, and a secret doesn't stay in the page.
/* global call, refresh, refuse, say, senders, NOTICE_MS -- defined by console.js */
const VALUES = "v1/cs/values";
const words = JSON.parse(document.querySelector("#texts").dataset.words);
const dialog = document.querySelector("#value"), form = dialog.querySelector("form"), button = form.querySelector("button.main");
const { namespaceId, name, kind, text } = form.elements, saveLabel = button.textContent;

/** Whether the user has seen which listeners the change locks out. */
let isForced = false;
/** Whether the user has been warned of an empty text. */
let isWarned = false;
/** The row for which the dialog was opened, with the version of the value at that time. */
let shown = {};

function force(isOn) {
  isForced = isWarned = isOn;
  button.textContent = isOn ? words.saveAnyway : saveLabel;
}

// The page only has the beginning of a text, so the dialog fetches all of it.
document.addEventListener("click", async ({ target }) => {
  const opener = target.closest("[data-opens=value]");
  if (!opener) return;
  const row = JSON.parse(opener.dataset.sets ?? "{}");
  shown = row;
  name.value = row.name ?? "";
  name.readOnly = Boolean(row.name);
  kind.value = row.kind && row.kind !== "missing" ? row.kind : "plain";
  kind.disabled = ["secret", "shared"].includes(row.kind);
  force(false);
  if (!["plain", "shared"].includes(row.kind)) return;
  text.disabled = button.disabled = true;
  try {
    const all = JSON.parse(await call(`GET ${VALUES}?${new URLSearchParams({ namespaceId: namespaceId.value })}`));
    text.value = all.find((one) => one.name === row.name && one.kind === row.kind)?.text ?? "";
  } catch (fault) {
    refuse(form, fault);
  }
  text.disabled = button.disabled = false;
  text.focus();
});

form.addEventListener("input", () => force(false));
dialog.addEventListener("close", () => { text.value = ""; });

senders.value = async () => {
  const setting = {
    namespaceId: kind.value === "shared" ? "*" : namespaceId.value,
    // A copied line often brings its end along.
    name: name.value, text: text.value.replace(/(?<![ \t\n])[ \t]*\n[ \t\n]*$/, ""), secret: kind.value === "secret", force: isForced,
  };
  if (!setting.text && !setting.secret && !isWarned) {
    isWarned = true;
    button.textContent = words.saveAnyway;
    throw { message: words.emptyValue };
  }
  // The version 0 expects no value, so a new one replaces none.
  const seen = setting.namespaceId === shown.namespaceId ? shown.seen : 0;
  let answer;
  try {
    answer = await call(`POST ${VALUES}`, `seen=${seen}`, { headers: { "Content-Type": "application/json" }, body: JSON.stringify(setting) });
  } catch (fault) {
    force(fault.reason?.includes("force=true") ?? false);
    throw fault;
  }
  dialog.close();
  await refresh();
  const warnings = JSON.parse(answer).warnings.map((warning) => words[warning] ?? warning);
  if (warnings.length) say(warnings.join(" "), "", 3 * NOTICE_MS);
};
