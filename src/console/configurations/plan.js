// The script for imports, clones and undos. It asks the node for a plan, shows it, and applies exactly what it has shown.
/* global call, parameters, refresh, say, senders, NOTICE_MS -- defined by console.js */
const { element, fill, nameOf, show, switchableDiff, words } = await import(document.querySelector("#texts").src);

/** A request may have 48 MiB, and base64 makes a file a third larger. */
const MAX_FILE_BYTES = 35 << 20;
const ENTRIES_AT_ONCE = 100, OPEN_DIFFS = 10, MAX_ROWS = 2_000, MAX_LINE_CHARS = 1_000;
/** The actions in the order in which they are listed, with their colours. */
const ACTIONS = { refused: "bad", changed: "warn", removed: "bad", new: "good", unchanged: "idle" };

const post = async (path, request) => JSON.parse(
  await call(`POST v1/cs/${path}`, "", { body: JSON.stringify(request), headers: { "Content-Type": "application/json" } }));
const note = (kind, text) => element("p", `note long ${kind}`, text);
const count = (entries, action) => entries.filter((entry) => entry.action === action).length;

/** Returns a text and a colour for each action that occurs, such as "new: 3". */
function totals(entries) {
  const occurring = Object.entries(ACTIONS).filter(([action]) => count(entries, action));
  return occurring.map(([action, kind]) => [fill(words.total, words[action], count(entries, action)), kind]);
}

// ---- One entry -----------------------------------------------------------------------------------------------------

/** Draws the hunks of a unified diff. It names the ends of the changed lines if they are not all the same. */
function diffTable(diff) {
  const lines = [...diff.matchAll(/([^\r\n])([^\r\n]*)(\r\n?|\n|$)/g)], rows = [];
  const isMixed = new Set(lines.filter(([, sign]) => "+-".includes(sign)).map((line) => line[3])).size > 1;
  let old, fresh;
  for (const [, sign, text, end] of lines.slice(0, MAX_ROWS)) {
    const parts = [text.slice(0, MAX_LINE_CHARS) + (text.length > MAX_LINE_CHARS ? " …" : ""), "", ""];
    if (sign === " ") rows.push({ kind: "same", parts, old: old++, fresh: fresh++ });
    else if (sign === "-") rows.push({ kind: "removed", parts, old: old++, end: isMixed ? end : null });
    else if (sign === "+") rows.push({ kind: "added", parts, fresh: fresh++, end: isMixed ? end : null });
    else if (text.startsWith(" No newline")) rows.at(-1).end = "";
    else if (sign === "\\") rows.push({ kind: "gap", remark: text }); // The node says why the diff ends here.
    else {
      const [next, nextFresh] = [/ -(\d+)/, / \+(\d+)/].map((start) => Number(text.match(start)?.[1]));
      if (next > 1) rows.push({ kind: "gap", count: next - (old ?? 1) });
      [old, fresh] = [next, nextFresh];
    }
  }
  const { button, table } = switchableDiff(rows);
  return element("div", "diff", button, table, lines.length > MAX_ROWS ? element("p", "", fill(words.firstRows, MAX_ROWS)) : "");
}

/** Draws an entry. Its diff stands below the warnings, and is drawn when the entry is opened. */
function drawEntry({ namespace, group, dataId, action, place, reason, warnings = [], fields = [], diff }, isOpen) {
  const name = element("span", "long", dataId, " ", element("small", "", `${nameOf(namespace)} / ${group}`));
  const head = [element("span", `mark ${ACTIONS[action]}`, words[action]), name];
  const details = diff && element("details", "", element("summary", "", ...head));
  if (diff) {
    details.addEventListener("toggle", () => details.parentNode.append(diffTable(diff)), { once: true });
    details.open = isOpen;
  }
  const located = (text) => place && !text.includes(place) ? `${place}: ${text}` : text;
  return element("div", "entry", details || element("p", "summary", ...head),
    reason ? note("bad", located(reason)) : "", ...warnings.map((text) => note("", text)),
    ...fields.map(({ name, before, after }) => element("p", "long", element("code", "", `${name}: ${before || "–"} → ${after || "–"}`))));
}

// ---- The dialog ----------------------------------------------------------------------------------------------------

const dialog = document.querySelector("#plan"), form = dialog.querySelector("form"), part = (name) => form.querySelector(name);
const { keepExisting, force, message } = form.elements;

/** The request whose plan the dialog shows, and the entries of that plan. */
let shown;

/** Adds the next entries from `start` on, and a button for the rest. */
function drawEntries(entries, start) {
  const end = start + ENTRIES_AT_ONCE;
  const isOpen = (entry, at) => start + at < OPEN_DIFFS && (entry.action === "changed" || entries.length <= OPEN_DIFFS);
  part(".entries").append(...entries.slice(start, end).map((entry, at) => drawEntry(entry, isOpen(entry, at))));
  if (end >= entries.length) return;
  const more = Object.assign(element("button", "small", fill(words.showMore, entries.length - end)), { type: "button" });
  more.onclick = () => { more.remove(); drawEntries(entries, end); };
  part(".entries").append(more);
}

/** Asks for the plan of `request` and draws it. */
async function plan(request) {
  const { entries, newNamespaces, remarks } = await post("plan", { ...request, diffs: true });
  shown = { request, entries };
  const warned = entries.filter((entry) => entry.warnings?.length).length;
  const marks = [...totals(entries), ...(warned ? [[fill(words.total, words.warned, warned), "warn"]] : [])];
  const changesNothing = count(entries, "unchanged") === entries.length && !newNamespaces.length;
  const obstacle = count(entries, "refused") ? words.someRefused : changesNothing ? words.noChange : "";
  shown.mayApply = !obstacle;
  part(".summary").replaceChildren(element("p", "row", ...marks.map(([text, kind]) => element("span", `status ${kind}`, text))),
    ...[obstacle, newNamespaces.length && fill(words.newNamespaces, newNamespaces.join(", ")), ...remarks].filter(Boolean).map((text) => note("", text)));
  const rank = ({ action, warnings }) => 2 * Object.keys(ACTIONS).indexOf(action) + (warnings?.length ? 0 : 1);
  part(".entries").replaceChildren();
  drawEntries(entries.toSorted((a, b) => rank(a) - rank(b)), 0);
}

/** Runs `work` while the controls are blocked, and shows why it has failed. The controls then fit the plan that is shown. */
async function run(work) {
  const focused = document.activeElement;
  for (const control of [keepExisting, force, part("button.main")]) control.disabled = true;
  let fault = "";
  try { await work(); } catch ({ message }) { fault = message; }
  show(part("[role=alert]"), fault);
  if (fault && !dialog.open) say(fault, "bad", NOTICE_MS);
  for (const box of [keepExisting, force]) Object.assign(box, { disabled: false, checked: shown.request[box.name] ?? false });
  part("button.main").disabled = !shown.mayApply;
  // After a fault, the plan must start at its top, and a second Enter must not apply unseen changes.
  (fault ? part("h2") : focused).focus();
}

/** Opens the dialog with the plan of `request`. The dialog that has asked for it stays open behind it. */
async function review(title, request) {
  await plan(request);
  form.reset();
  part("h2").textContent = fill(words.planOf, title);
  force.parentNode.hidden = !request.source.undo;
  keepExisting.parentNode.hidden = !force.parentNode.hidden;
  show(part("[role=alert]"), "");
  part("button.main").disabled = !shown.mayApply;
  dialog.showModal();
  part("h2").focus();
}

async function apply() {
  const { request, entries } = shown;
  let changeSet;
  try {
    ({ changeSet } = await post("change-sets", { ...request, diffs: false, message: message.value, seen: entries.map(({ token }) => token) }));
  } catch (fault) {
    if (!fault.message.startsWith("nothing was applied, because")) throw fault;
    await plan(request);
    throw { message: `${words.planConflict}\n${fault.message}` };
  }
  for (const open of document.querySelectorAll("dialog[open]")) open.close();
  await refresh().catch(() => {}); // live() shows that the node doesn't answer.
  say(fill(words.applied, totals(entries).map(([text]) => text).join(", ")), "good", NOTICE_MS);
  if (!changeSet) return; // Only namespaces were created.
  const { namespace } = entries.find(({ action }) => action !== "unchanged");
  const href = `configurations?${new URLSearchParams({ namespaceId: namespace, part: "change-sets", number: changeSet })}`;
  document.querySelector("#said").append(Object.assign(element("a", "whole", fill(words.changeSet, changeSet)), { href }));
}

form.addEventListener("submit", (event) => { event.preventDefault(); run(apply); });
for (const box of [keepExisting, force]) box.addEventListener("change", () => run(() => plan({ ...shown.request, [box.name]: box.checked })));

// ---- Sources -------------------------------------------------------------------------------------------------------

const encode = (file) => new Promise((resolve, reject) => {
  const onload = ({ target }) => resolve({ name: file.name, base64: target.result.split(",")[1] ?? "" });
  Object.assign(new FileReader(), { onload, onerror: () => reject({ message: fill(words.unreadable, file.name) }) }).readAsDataURL(file);
});

senders.import = async (source) => {
  const files = [...source.querySelector("[type=file]").files];
  if (files.reduce((bytes, file) => bytes + file.size, 0) > MAX_FILE_BYTES) throw { message: words.filesTooLarge };
  const request = { ...Object.fromEntries(parameters(source)), source: { files: await Promise.all(files.map(encode)) } };
  await review(source.querySelector("h2").textContent, request);
};

senders.clone = (source) => {
  const { from, ids, group, dataId, namespace } = Object.fromEntries(parameters(source));
  const copies = ids?.split(",").map((id) => ({ cfgId: Number(id), group, dataId }));
  return review(fill(words.cloneInto, nameOf(namespace)), { namespace, source: copies ? { copies } : { namespace: from } });
};

document.addEventListener("click", ({ target }) => {
  const undo = Number(target.closest("[data-undoes]")?.dataset.undoes);
  if (undo) review(fill(words.undoOf, undo), { source: { undo } }).catch(({ message }) => say(message, "bad", NOTICE_MS));
});
