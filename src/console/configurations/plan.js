// The script for imports, clones, undos, rollbacks and promotions. It asks the node for a plan, shows it, and applies exactly
// what it has shown.
/* global call, explain, once, parameters, refresh, say, senders, NOTICE_MS -- defined by console.js */
const { differences, drawField, element, fill, nameOf, show, words } = await import(document.querySelector("#texts").src);

/** A request may have 48 MiB, and base64 makes a file a third larger. */
const MAX_FILE_BYTES = 35 << 20;
const ENTRIES_AT_ONCE = 100, OPEN_DIFFS = 10;
/** The remark with which the node ends a diff that it has cut off. */
const CUT_OFF = /(?<=^\\ )The .*/m;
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

/** Returns a function that puts each of these messages of the node into the words of the console. */
async function explainer(messages) {
  const all = [...new Set(messages.filter(Boolean))], explained = all.length ? await explain(all) : [];
  return (message) => explained[all.indexOf(message)];
}

// ---- One entry -----------------------------------------------------------------------------------------------------

/** Draws an entry. Its diff stands below the warnings, and is drawn when the entry is opened. */
function drawEntry({ namespace, group, dataId, variant, action, place, reason, warnings = [], fields = [], diff }, isOpen, explained) {
  const name = element("span", "long", variant ? fill(words.variant, variant) : dataId, " ", element("small", "", `${nameOf(namespace)} / ${group}`));
  const head = [element("span", `mark ${ACTIONS[action]}`, words[action]), name];
  const details = diff && element("details", "", element("summary", "", ...head));
  if (diff) {
    const unified = diff.replace(CUT_OFF, explained);
    details.addEventListener("toggle", async () => details.parentNode.append(element("div", "diff", ...await differences({ unified }))), { once: true });
    details.open = isOpen;
  }
  const located = (text) => place && !text.includes(place) ? `${place}: ${text}` : text;
  return element("div", "entry", details || element("p", "summary", ...head),
    reason ? note("bad", located(explained(reason))) : "", ...warnings.map((text) => note("", explained(text))), ...fields.map(drawField));
}

// ---- The dialog ----------------------------------------------------------------------------------------------------

const dialog = document.querySelector("#plan"), form = dialog.querySelector("form"), part = (name) => form.querySelector(name);
const { keepExisting, force, message } = form.elements, applyLabel = part("button.main").textContent;

/**
 * The change whose plan the dialog shows, and the `entries` of that plan. A change has the functions `ask` for its plan and
 * `send`, which get its `request`.
 */
let shown;

/** Returns the next entries from `start` on, and a button for the rest. */
async function drawEntries(entries, start) {
  const end = start + ENTRIES_AT_ONCE, next = entries.slice(start, end);
  const explained = await explainer(next.flatMap(({ reason, warnings = [], diff }) => [reason, ...warnings, diff?.match(CUT_OFF)?.[0]]));
  const isOpen = (entry, at) => start + at < OPEN_DIFFS && (entry.action === "changed" || entries.length <= OPEN_DIFFS);
  const more = Object.assign(element("button", "small", fill(words.showMore, entries.length - end)), { type: "button" });
  more.onclick = () => once(more, async () => more.replaceWith(...await drawEntries(entries, end)));
  return [...next.map((entry, at) => drawEntry(entry, isOpen(entry, at), explained)), ...(end < entries.length ? [more] : [])];
}

/** Asks for the plan of a change and draws it. */
async function plan(change) {
  const { entries, newNamespaces, remarks } = await change.ask(change.request);
  const warned = entries.filter((entry) => entry.warnings?.length).length;
  const marks = [...totals(entries), ...(warned ? [[fill(words.total, words.warned, warned), "warn"]] : [])];
  const changesNothing = count(entries, "unchanged") === entries.length && !newNamespaces.length;
  const obstacle = count(entries, "refused") ? words.someRefused : changesNothing ? words.noChange : "";
  const rank = ({ action, warnings }) => 2 * Object.keys(ACTIONS).indexOf(action) + (warnings?.length ? 0 : 1);
  const [explained, drawn] = await Promise.all([explainer(remarks), drawEntries(entries.toSorted((a, b) => rank(a) - rank(b)), 0)]);
  shown = { ...change, entries, changesNothing, mayApply: !obstacle, isForced: false };
  const notes = [obstacle, newNamespaces.length && fill(words.newNamespaces, newNamespaces.join(", ")), ...remarks.map(explained)];
  part(".summary").replaceChildren(element("p", "row", ...marks.map(([text, kind]) => element("span", `status ${kind}`, text))),
    ...notes.filter(Boolean).map((text) => note("", text)));
  part(".entries").replaceChildren(...drawn);
}

/** Makes the controls fit the plan that is shown. */
function resetControls() {
  for (const box of [keepExisting, force]) Object.assign(box, { disabled: false, checked: shown.request[box.name] ?? false });
  Object.assign(part("button.main"), { disabled: !shown.mayApply, textContent: shown.isForced ? words.applyAnyway : shown.action ?? applyLabel });
}

/** Runs `work` while the controls are blocked, and shows why it has failed. */
async function run(work) {
  const focused = document.activeElement;
  for (const control of [keepExisting, force, part("button.main")]) control.disabled = true;
  let fault = "";
  try { await work(); } catch ({ message }) { fault = message; }
  show(part("[role=alert]"), fault);
  if (fault && !dialog.open) say(fault, "bad", NOTICE_MS);
  resetControls();
  // After a fault, the plan must start at its top, and a second Enter must not apply unseen changes.
  (fault ? part("h2") : focused).focus();
}

/** Opens the dialog with the plan of a change. The dialog that has asked for it stays open behind it. */
async function review(title, change) {
  await plan(change);
  form.reset();
  part("h2").textContent = fill(words.planOf, title);
  const { source } = change.request;
  force.parentNode.hidden = !source?.undo;
  keepExisting.parentNode.hidden = !source || Boolean(source.undo);
  message.hidden = !source;
  show(part("[role=alert]"), "");
  resetControls();
  dialog.showModal();
  part("h2").focus();
}

/** Sends the change, and returns the number of its change set if it learns one. After a fault, the plan says what is left. */
async function send(change) {
  try {
    return await change.send({ ...change.request, ...(change.isForced && { force: true }) }, change.entries.map(({ token }) => token));
  } catch (fault) {
    change.isForced = fault.reason?.includes("force=true"); // The dialog shows the risk, so the next click may take it.
    if (!fault.isOutdated && !fault.isLost) throw fault;
    await plan(change).catch(({ message }) => { throw { message: `${fault.message}\n${message}` }; });
    if (shown.changesNothing) return;
    throw { message: fault.isLost ? words.planLeft : [words.planConflict, change.request.source && fault.message].filter(Boolean).join("\n") };
  }
}

async function apply() {
  const { entries, then } = shown, changeSet = await send(shown);
  for (const open of document.querySelectorAll("dialog[open]")) open.close();
  if (then) history.replaceState(null, "", then);
  await refresh().catch(() => {}); // live() shows that the node doesn't answer.
  say(fill(words.applied, totals(entries).map(([text]) => text).join(", ")), "good", NOTICE_MS);
  if (!changeSet) return;
  const { namespace } = entries.find(({ action }) => action !== "unchanged");
  const href = `configurations?${new URLSearchParams({ namespaceId: namespace, part: "change-sets", number: changeSet })}`;
  document.querySelector("#said").append(Object.assign(element("a", "whole", fill(words.changeSet, changeSet)), { href }));
}

form.addEventListener("submit", (event) => { event.preventDefault(); once(form, () => run(apply)); });
for (const box of [keepExisting, force]) {
  box.addEventListener("change", () => run(() => plan({ ...shown, request: { ...shown.request, [box.name]: box.checked } })));
}

// ---- Sources -------------------------------------------------------------------------------------------------------

/** Returns the change that makes a change set of this `request`. */
const ofSource = (request) => ({
  request,
  ask: (asked) => post("plan", { ...asked, diffs: true }),
  send: async (asked, seen) => (await post("change-sets", { ...asked, message: message.value, seen })).changeSet,
});

/** Returns the change of one configuration that the attributes of a button describe. */
const ofButton = ({ plans, action, then }) => ({
  request: {}, action, then,
  ask: async () => JSON.parse(await call(`GET ${plans}`)),
  send: async (asked, [seen]) => { await call(`POST ${plans}`, new URLSearchParams({ ...asked, seen })); },
});

const encode = (file) => new Promise((resolve, reject) => {
  const onload = ({ target }) => resolve({ name: file.name, base64: target.result.split(",")[1] ?? "" });
  Object.assign(new FileReader(), { onload, onerror: () => reject({ message: fill(words.unreadable, file.name) }) }).readAsDataURL(file);
});

senders.import = async (source) => {
  const files = [...source.querySelector("[type=file]").files];
  if (files.reduce((bytes, file) => bytes + file.size, 0) > MAX_FILE_BYTES) throw { message: words.filesTooLarge };
  const request = { ...Object.fromEntries(parameters(source)), source: { files: await Promise.all(files.map(encode)) } };
  await review(source.querySelector("h2").textContent, ofSource(request));
};

senders.clone = (source) => {
  const { from, ids, group, dataId, namespace } = Object.fromEntries(parameters(source));
  const copies = ids?.split(",").map((id) => ({ cfgId: Number(id), group, dataId }));
  return review(fill(words.cloneInto, nameOf(namespace)), ofSource({ namespace, source: copies ? { copies } : { namespace: from } }));
};

document.addEventListener("click", ({ target }) => {
  const button = target.closest("[data-undoes], [data-plans]");
  if (!button) return;
  const { undoes, title } = button.dataset;
  once(button, () => (undoes ? review(fill(words.undoOf, undoes), ofSource({ source: { undo: Number(undoes) } })) : review(title, ofButton(button.dataset))));
});
