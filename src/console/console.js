// The script of the web console. It refreshes the open page, sends forms to the API, and handles theme, language and shortcuts.
const LOOK_MS = 500, LOOKS = 4, AWAY_MS = 250, NOTICE_MS = 10_000, DOUBLE_CLICK_MS = 500, NAMED = 3, YEAR_S = 31536000;
const root = document.documentElement, notices = JSON.parse(root.dataset.words);
const ours = { "Nacre-Console": "1" }; // A page of another origin can't send this header, so it protects against forged requests.

// ---- Times ---------------------------------------------------------------------------------------------------------

/** Rewrites all times of `page` in the time zone of the browser. */
function localize(page) {
  for (const time of page.querySelectorAll("time[data-format]")) {
    const at = new Date(time.dateTime);
    const [Y, m, d, H, M, S, ms] = new Date(at - at.getTimezoneOffset() * 60_000).toISOString().split(/\D/);
    const parts = { Y, m, d, H, M, S, ".3f": `.${ms}` };
    time.textContent = time.dataset.format.replace(/%(\.3f|\w)/g, (_, name) => parts[name]);
    time.title = `${Y}-${m}-${d} ${H}:${M}:${S}`;
  }
  for (const field of page.querySelectorAll("input[data-ms]")) {
    const at = new Date(Number(field.dataset.ms));
    field.defaultValue = new Date(at - at.getTimezoneOffset() * 60_000).toJSON()?.slice(0, 19) ?? "";
  }
}

localize(document);

// ---- Changes -------------------------------------------------------------------------------------------------------

/** Returns true for attributes that the user can change, such as the text of a field. A refresh must keep them, except in closed dialogs. */
const isOwn = (element, name) => !element.closest("dialog") &&
  (name === "open" || name === "checked" || (name === "value" && element.matches("input:not([type=hidden], [type=checkbox])")));

/** Changes the element `old` so that it equals `fresh`. Only differences are touched, so focus and selection stay. Rows are matched by their ids. */
function match(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (old.nodeName !== fresh.nodeName || (old.id ?? "") !== (fresh.id ?? "")) return old.replaceWith(fresh);
  if (old.nodeType !== Node.ELEMENT_NODE) { old.data = fresh.data; return; }
  if (old.nodeName === "DIALOG" && old.open) return;
  for (const { name } of [...old.attributes]) if (!isOwn(old, name) && !fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (!isOwn(old, name) && old.getAttribute(name) !== value) old.setAttribute(name, value);
  if ("kept" in old.dataset) return; // The user or a script has written the content of this element.
  const wanted = new Set([...fresh.children].map((child) => child.id));
  for (const child of [...old.children]) if (child.id && !wanted.has(child.id)) child.remove();
  const byId = new Map([...old.children].filter((child) => child.id).map((child) => [child.id, child]));
  const move = old.moveBefore ? "moveBefore" : "insertBefore"; // `moveBefore` keeps the focus, but older browsers don't have it.
  let at = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    const known = child.id ? byId.get(child.id) : at?.id ? null : at;
    if (!known) { old.insertBefore(child, at); continue; }
    if (known === at) at = at.nextSibling; else old[move](known, at);
    match(known, child);
  }
  while (at) { const next = at.nextSibling; at.remove(); at = next; }
}

let goneSince = 0, asked = 0;

async function fetchPage() {
  const answer = await fetch(location.href, { headers: ours });
  return new DOMParser().parseFromString(await answer.text(), "text/html");
}

async function refresh() {
  const address = location.href, number = ++asked, page = await fetchPage();
  const login = ({ body }) => body.classList.contains("login") && (body.dataset.user ?? "");
  if (login(page) !== login(document)) return hasTypedText() ? askForLogin(page) : location.reload(); // The user has logged in or out.
  if (!page.documentElement.dataset.started) throw new Error("a proxy answers");
  document.querySelector("#login")?.remove();
  if (address !== location.href || number !== asked) return; // A later request is under way, so this answer is outdated.
  localize(page);
  const { started } = root.dataset;
  // A refusal of the node must not replace a form in which the user has written a text.
  const losesDraft = document.querySelector("form[data-kept]") && !page.querySelector("form[data-kept]");
  for (const part of [...(losesDraft ? [] : ["main"]), "nav.side", ".top .end"]) match(document.querySelector(part), page.querySelector(part));
  if (page.documentElement.dataset.started !== started) {
    root.dataset.started = page.documentElement.dataset.started;
    say(page.documentElement.dataset.restored ?? "", "good"); // For example: "Back, with all 12,391 instances".
  } else if (goneSince) say("");
  goneSince = 0;
  document.dispatchEvent(new Event("refreshed"));
}

const hasTypedText = () => document.querySelector("dialog[open]") || document.querySelector("#draft")?.isChanged?.();

/** Shows the form of the login `page` in a dialog, so that the page below keeps its text. */
function askForLogin(page) {
  if (document.querySelector("#login")) return; // The user may have closed it to copy that text.
  const dialog = Object.assign(document.createElement("dialog"), { id: "login", className: "login", ariaLabel: page.title });
  dialog.append(page.querySelector("form"));
  for (const link of dialog.querySelectorAll("a")) link.target = "_blank"; // It leads to an identity provider.
  refuse(dialog.firstChild, { message: notices.loginEnded });
  document.body.append(dialog);
  dialog.showModal();
}

/** Throws if a request has failed because the login has ended, and asks for a new one. */
async function requireLogin() {
  await refresh().catch(() => {});
  const dialog = document.querySelector("#login");
  if (!dialog) return;
  if (!dialog.open) dialog.showModal();
  throw { message: "" }; // The dialog says why.
}

// The user may have logged in in another tab.
addEventListener("focus", () => document.querySelector("#login") && refresh().catch(() => {}));

/** Checks whether the node answers, and throws an error if not. */
async function ping() {
  if (!(await fetch("v1/console/health/liveness", { headers: ours })).ok) throw new Error("a proxy answers");
}

/**
 * Runs twice per second. Every fourth time it refreshes the page. The other times it only checks whether the node still answers.
 * A page with `data-still` costs the node too much to be refreshed that often.
 */
async function live(look = 0) {
  if (!document.hidden && !document.querySelector("dialog[open]") && !getSelection().toString()) {
    const isDue = look % LOOKS === 0 && !document.querySelector("[data-still]");
    try { await (isDue || goneSince ? refresh() : ping()); } catch {
      goneSince ||= Date.now();
      say(`${root.dataset.away} ${((Date.now() - goneSince) / 1000).toFixed(1)} s`, "bad"); // For example: "No answer for 1.2 s".
    }
  }
  setTimeout(live, goneSince && Date.now() - goneSince < 60_000 ? AWAY_MS : LOOK_MS, look + 1);
}

let unsaying = 0;

/** Shows a message above the page, for `forMs` milliseconds or until the next message. */
function say(text, kind = "", forMs = 0) {
  const bar = document.querySelector("#said");
  bar.textContent = text;
  bar.className = `note ${kind}`;
  bar.hidden = !text;
  clearTimeout(unsaying);
  if (forMs) unsaying = setTimeout(say, forMs, "");
}

// ---- Forms ---------------------------------------------------------------------------------------------------------

/** Converts lines `name=value` to a JSON object. A text that is a JSON object already stays as it is. */
function object(lines) {
  if (lines.trim().startsWith("{")) return lines;
  const pairs = lines.split("\n").filter((line) => line.trim()).map((line) => {
    const at = line.indexOf("=");
    return at < 0 ? [line.trim(), ""] : [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
  return JSON.stringify(Object.fromEntries(pairs));
}

const isChanged = (field) => field.matches("select") ? field.value !== "" : field.value !== field.defaultValue;

/** Returns the fields of a form as parameters for the API. A field `group.name` becomes a member of the JSON object `group`. */
function parameters(form) {
  const all = new URLSearchParams(), objects = {};
  for (const field of form.elements) {
    if (!field.name || field.disabled || !field.matches("input, select, textarea") || (field.type === "checkbox" && !field.checked)) continue;
    if (field.dataset.byKey) continue;
    if ("changed" in form.dataset && field.type !== "hidden" && !isChanged(field)) continue;
    const value = "lines" in field.dataset ? object(field.value) : field.value || (field.dataset.random ?? "");
    const [name, member] = field.name.split(".");
    if (member) (objects[name] ??= {})[member] = value; else all.append(name, value);
  }
  for (const [name, members] of Object.entries(objects)) all.append(name, JSON.stringify(members));
  // A key of the metadata can have a field of its own.
  for (const { value, dataset } of form.querySelectorAll("input[data-metadata]")) {
    if (value) all.set("metadata", JSON.stringify({ ...JSON.parse(all.get("metadata")), [dataset.metadata]: value }));
  }
  return all;
}

/** Returns the calls that set the changed keys of an instance's metadata, and remove the deleted ones. */
function keyChanges(form, fields) {
  const area = form.querySelector("[data-by-key]:enabled");
  if (!area) return [];
  const [before, after] = [area.defaultValue, area.value].map((text) => new Map(Object.entries(JSON.parse(object(text)))));
  const { namespaceId, serviceName, ip, port, clusterName, ephemeral } = Object.fromEntries(fields);
  const instances = JSON.stringify([{ ip, port: Number(port), clusterName, ephemeral: ephemeral === "true" }]);
  const changes = {
    PUT: [...after].filter(([key, value]) => before.get(key) !== value),
    DELETE: [...before.keys()].filter((key) => !after.has(key)).map((key) => [key, ""]),
  };
  return Object.entries(changes).filter(([, pairs]) => pairs.length).map(([method, pairs]) => {
    const metadata = JSON.stringify(Object.fromEntries(pairs));
    return [`${method} ${area.dataset.byKey}`, new URLSearchParams({ namespaceId, serviceName, instances, metadata })];
  });
}

/** Returns messages of the node in the words and the language of the console. That needs a login and a node that answers. */
async function explain(messages) {
  const untranslated = () => messages.map((message) => notices.untranslated.replace("{}", () => message));
  if (!root.dataset.started) return untranslated(); // This is the login page.
  const body = new URLSearchParams({ content: JSON.stringify(messages) });
  return fetch("messages", { method: "POST", headers: ours, body }).then((answer) => answer.json()).catch(untranslated);
}

/** Returns the fault of a refused call: the `message` for people, and the `reason` in the words of the API. */
async function faultOf({ status, statusText, headers }, text) {
  const reason = (text.startsWith("{") && JSON.parse(text).message) || text.replace(/^caused: |;$/g, "") || statusText;
  const [message] = await explain([reason]);
  return { message, reason, status, wait: headers.get("Retry-After"), isOutdated: /^(nothing was applied, because|Cas publish fail)/.test(reason) };
}

/** Calls the API and returns its answer. It throws a fault if the API refuses the call, or if the answer `isLost`. */
async function call(api, parameters, { headers, body, signal } = {}) {
  const [method, path] = api.split(" ");
  const inQuery = method === "DELETE" || body, options = { method, headers: { ...ours, ...headers }, body: inQuery ? body : parameters, signal };
  const lose = () => { throw { message: notices.unanswered, reason: "", isLost: true }; };
  const answer = await fetch(inQuery ? `${path}?${parameters}` : path, options).catch(lose), text = await answer.text().catch(lose);
  if ([502, 504].includes(answer.status)) lose(); // Only a proxy sends these.
  // Some operations of the API refuse a request with the status 200.
  const refused = !answer.ok || text === "false" || (text.startsWith('{"code"') && !text.startsWith('{"code":200'));
  if (!refused) return text;
  if (answer.status === 403 && path !== "login") await requireLogin();
  throw await faultOf(answer, text);
}

/** Shows in the form why the API has refused it. With `wait`, the form is blocked for this number of seconds. */
function refuse(form, { message, status, wait }) {
  const note = form.querySelector("[role=alert]");
  const own = wait == null ? { 403: form.dataset.denied }[status] : form.dataset.waits;
  const text = own?.replace("{}", wait) ?? message;
  if (!note) return say(text, "bad", NOTICE_MS);
  note.ariaLive = typeof wait === "number" ? "off" : "assertive"; // A screen reader should not read out every second of the countdown.
  note.textContent = text;
  note.hidden = wait === 0 || !text;
  for (const button of form.querySelectorAll("button.main")) button.disabled = wait > 0;
  if (wait > 0) setTimeout(() => refuse(form, { message, status, wait: wait - 1 }), 1000);
}

const sending = new WeakSet();

/**
 * Does the `work` of a form, unless that is still under way, and shows why it has failed. Rows may move up meanwhile, so the
 * buttons of the page that change something at once ignore the pointer for the time of a double click.
 */
async function once(form, work) {
  if (sending.has(form)) return;
  sending.add(form);
  form.classList.add("sending");
  document.body.classList.add("settling");
  setTimeout(() => document.body.classList.remove("settling"), DOUBLE_CLICK_MS);
  try { await work(); } catch (fault) {
    refuse(form, fault);
    form.querySelector("[role=alert]")?.scrollIntoView({ block: "center" }); // The dialog may be longer than the window.
  }
  form.classList.remove("sending");
  sending.delete(form);
}

// The second click of a double click may hit another control, such as one in the dialog that the first has opened.
document.addEventListener("click", (event) => {
  if (event.detail < 2 || !event.target.closest("button:not([data-switches], .text *), dialog label")) return;
  event.preventDefault();
  event.stopPropagation();
}, true);

/** Returns the rows that a button changes: its own row, or all selected rows of the table. */
function rowsOf(form, button) {
  if ("each" in button.dataset) return [button];
  const ticked = [...form.elements].filter((box) => box.name === "each" && box.checked);
  return ticked.filter((box) => box.dataset.enabled !== button.value); // The other rows already have the wanted state.
}

const addresses = (each) => each.map(({ identity }) => `${identity.get("ip")}:${identity.get("port")}`).join(", ");

/** Takes instances offline or puts them online, and then offers a button that undoes the change. */
async function enable(form, button, each, reason = "") {
  const send = ({ identity, isMaintenance }, enabled) => (isMaintenance && !enabled
    ? call("POST v1/maintenances", new URLSearchParams([...identity, ["reason", reason]]))
    : call(form.dataset.api, new URLSearchParams([...identity, ["enabled", enabled]])));
  const enabled = button.value === "true", { said } = button.dataset, set = (to) => Promise.all(each.map((one) => send(one, to)));
  try {
    await set(enabled);
  } catch (fault) {
    say(fault.reason === "instance not found" ? form.dataset.gone : fault.message, "bad", NOTICE_MS);
    return refresh();
  }
  await refresh();
  say(`${said}: ${addresses(each)}`, "good", NOTICE_MS);
  const undo = Object.assign(document.createElement("button"), { type: "button", className: "small", textContent: form.dataset.undo });
  undo.onclick = () => once(undo, async () => { say(""); await set(!enabled); await refresh(); });
  document.querySelector("#said").append(" ", undo);
}

/** Functions that send the form of a dialog in their own way. The key is the id of the dialog. Other scripts add theirs. */
const senders = {};

/** Puts the rows of a button online, or opens the dialog that takes them offline. */
function toggle(form, button) {
  const rows = rowsOf(form, button);
  const each = rows.map((row) => ({ identity: new URLSearchParams(row.dataset.each ?? row.value), isMaintenance: "maintenance" in row.dataset }));
  if (!each.length) return refresh();
  if (button.value === "true") return enable(form, button, each);
  const dialog = document.querySelector("#offline"), note = dialog.querySelector("[data-services]");
  const warn = () => {
    const byService = Map.groupBy(rows.filter((row) => row.dataset.serves), (row) => row.dataset.service);
    note.textContent = [...byService].filter(([, own]) => own.length >= own[0].dataset.serves).map(([name]) => name).join(", ");
    note.closest("p").hidden = !note.textContent;
    return note.textContent;
  };
  warn();
  dialog.querySelector("[data-addresses]").textContent = addresses(each.slice(0, NAMED)) + (each.length > NAMED ? ` … (${each.length})` : "");
  const asked = button.cloneNode(); // A refresh may turn the button into the opposite one.
  senders.offline = async ({ elements: { until, reason } }) => {
    const shown = note.textContent;
    await requireLogin(); // That also refreshes the rows.
    if (![shown, ""].includes(warn())) throw { message: notices.meanwhile };
    dialog.close();
    return enable(form, asked, each.map((one) => ({ ...one, isMaintenance: until.value === "online" })), reason.value);
  };
  open(dialog);
}

/** Returns the value that the node has drawn for a field or a warning, whatever the user has typed since. */
function storedValue(field) {
  if (!field || field.matches("output:not(.note)")) return undefined; // Such an output only informs, and may change all the time.
  return field.defaultValue ?? field.querySelector("[selected]")?.value;
}

/** Throws if the stored values in a dialog have changed since it was drawn. It gets the new ones, except where the user has typed. */
async function verify(form) {
  const page = await fetchPage().catch(() => null), fresh = page?.getElementById(form.parentNode.id)?.firstChild;
  if (!fresh) return; // The API will say what is wrong.
  if (form.querySelector("output")) {
    const button = page.getElementById(rowButton.closest("[id]").id)?.querySelector(`[data-opens="${rowButton.dataset.opens}"]`);
    fillFromRow(fresh, button ? JSON.parse(button.dataset.fills) : row);
  }
  const changed = [...fresh.elements].filter((field, at) => storedValue(field) !== storedValue(form.elements[at]));
  if (!changed.length) return;
  const values = changed.filter(({ labels }) => labels?.length).map((field) => `${field.labels[0].firstChild.textContent}: ${storedValue(field)}`);
  match(form, fresh);
  throw { message: [notices.meanwhile, ...values].join("\n") };
}

/** Sends a form as its attributes say. */
async function send(form) {
  const again = form.querySelector("[data-repeats]");
  if (again && again.value !== form.elements[again.dataset.repeats].value) throw { message: again.dataset.differs };
  if (form.closest("dialog") && /^(PUT|DELETE) /.test(form.dataset.api)) await verify(form);
  const fields = parameters(form);
  try {
    for (const [api, values] of [[form.dataset.api, fields], ...keyChanges(form, fields)]) await call(api, values);
  } catch (fault) {
    // The API answers only `false` for an id that is taken. Only this form can have taken its random one.
    const id = form.querySelector("[data-taken]");
    if (fault.reason !== "false" || !id) throw fault;
    if (id.value) throw { message: id.dataset.taken };
  }
  if (form.querySelector("[type=password]")) form.reset(); // Passwords must not stay in the page.
  form.closest("dialog")?.close();
  if (form.dataset.api === "POST logout") return location.reload(); // Nothing may stay behind a dialog.
  if (!form.dataset.then) return refresh().catch(() => {}); // live() shows that the node doesn't answer.
  const then = new URL(form.dataset.then, location.href);
  for (const name of form.dataset.carries?.split(" ") ?? []) if (fields.get(name)) then.searchParams.set(name, fields.get(name));
  location.href = then;
}

document.addEventListener("submit", (event) => {
  const { target: form, submitter } = event;
  if (!form.dataset.api) return;
  event.preventDefault();
  const sender = form.id === "batch" ? toggle : senders[form.closest("dialog")?.id] ?? send;
  once(form, () => sender(form, submitter));
});

/** Checks fields with `data-asks` while the user types: against their pattern, and with a call that tells whether the value is taken. */
document.addEventListener("input", async ({ target: field }) => {
  const { asks, taken } = field.dataset, { value } = field;
  if (!asks) return;
  field.setCustomValidity("");
  const isWrong = field.validity.patternMismatch;
  const ask = () => fetch(asks + encodeURIComponent(value), { headers: ours }).then((answer) => answer.text(), () => "");
  const isTaken = value && !isWrong && (await ask()) === "true";
  if (field.value !== value) return; // The user has continued to type.
  if (isTaken) field.setCustomValidity(taken);
  const note = field.form.querySelector("[role=alert]");
  note.textContent = isWrong ? field.title : isTaken ? taken : "";
  note.hidden = !note.textContent;
});

// A dialog explains a field that doesn't fit its pattern in the place where it shows the refusals of the API.
document.addEventListener("invalid", (event) => {
  const field = event.target;
  if (!field.validity.patternMismatch || !field.closest("dialog")) return;
  event.preventDefault();
  refuse(field.form, { message: field.title });
  field.focus();
}, true);

/** Applies a filter while the user types, and writes it into the address of the page. */
let typed = 0;
document.addEventListener("input", ({ target: { form } }) => {
  if (form?.id !== "filters") return;
  clearTimeout(typed);
  typed = setTimeout(() => {
    const sent = (name, value) => (form.elements[name].type === "datetime-local" ? new Date(value).getTime() : value);
    const fields = [...new FormData(form)].filter(([, value]) => value).map(([name, value]) => [name, sent(name, value)]);
    history.replaceState(null, "", `?${new URLSearchParams(fields)}`);
    refresh().catch(() => {}); // live() shows that the node doesn't answer.
  }, 200);
});

/** Shows the list of the moment that the user has clicked on a timeline, which stops moving then. */
document.addEventListener("click", ({ target, clientX }) => {
  const bar = target.closest(".timeline > svg");
  if (!bar) return;
  const { left, width } = bar.getBoundingClientRect(), [from, to] = ["from", "to"].map((end) => Number(bar.parentNode.dataset[end]));
  const address = new URL(location.href);
  address.searchParams.set("at", Math.round(from + (to - from) * Math.min(Math.max((clientX - left) / width, 0), 1)));
  address.searchParams.set("to", to);
  location.href = address;
});

document.addEventListener("change", ({ target }) => {
  if ("sends" in target.dataset) target.form.requestSubmit();
});

// ---- Buttons and choices -------------------------------------------------------------------------------------------

const choice = (name) => document.cookie.match(`(?:^|; )nacre-${name}=(\\w*)`)?.[1];
const choose = (name, value) => { document.cookie = `nacre-${name}=${value}; path=/; max-age=${YEAR_S}; samesite=lax`; };
const switches = {
  theme() {
    const next = { "": "light", light: "dark", dark: "" }[root.dataset.theme ?? ""];
    choose("theme", next);
    if (next) root.dataset.theme = next; else delete root.dataset.theme;
  },
  language(button) { choose("language", button.lang); location.reload(); },
  keys(box) { choose("keys", box.checked ? "off" : "on"); },
  all(box) { for (const one of document.querySelectorAll("[name=each]")) one.checked = box.checked; },
};

/** The button of a row that was pressed last, and its values then. One dialog may open another one for the same row. */
let rowButton, row = {};

/** Returns a random UUID. Browsers offer `crypto.randomUUID` only for https and for localhost. */
const randomId = () => "xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx".replace(/x/g, () => (crypto.getRandomValues(new Uint8Array(1))[0] % 16).toString(16));

function fillFromRow(place, values) {
  for (const field of place.querySelectorAll("input, output, textarea")) {
    if (field.name in values) field.defaultValue = values[field.name];
    if (field.matches("textarea")) field.disabled = !(field.name in values); // The page doesn't contain metadata that are very long.
  }
}

function open(dialog, button) {
  dialog.querySelector("form[data-api]")?.reset();
  if (button?.dataset.fills) {
    rowButton = button;
    row = JSON.parse(button.dataset.fills);
  }
  if (dialog.querySelector("output")) fillFromRow(dialog, row); // Only a dialog that belongs to a row has such an element.
  for (const { dataset } of dialog.querySelectorAll("[data-random]")) dataset.random = randomId();
  const error = dialog.querySelector("[role=alert]");
  if (error) error.hidden = true;
  dialog.showModal();
}

/** Copies the text of a button. Browsers offer `navigator.clipboard` only for https and for localhost. */
async function copy({ dataset: { copies, said } }) {
  if (navigator.clipboard) await navigator.clipboard.writeText(copies);
  else {
    const text = Object.assign(document.createElement("textarea"), { value: copies });
    document.body.append(text);
    text.select();
    document.execCommand("copy");
    text.remove();
  }
  say(said ?? "", "good", 2_000);
}

document.addEventListener("click", ({ target }) => {
  const one = target.closest("[data-opens], [data-closes], [data-copies], [data-switches]");
  if (!one) return;
  if ("closes" in one.dataset) one.closest("dialog").close();
  if (one.dataset.opens) open(document.getElementById(one.dataset.opens), one);
  if (one.dataset.copies) copy(one);
  switches[one.dataset.switches]?.(one);
});

// ---- Keys ----------------------------------------------------------------------------------------------------------

const offBox = document.querySelector("[data-switches=keys]");
if (offBox) offBox.checked = choice("keys") === "off";

let led = false;
document.addEventListener("keydown", (event) => {
  if (!root.dataset.started || offBox?.checked || event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.target.closest("input, select, textarea, dialog, .text")) return;
  const place = led && document.querySelector(`nav.side a[data-key="${CSS.escape(event.key)}"]`);
  led = event.key === "g";
  if (place) place.click();
  if (event.key === "?") open(document.getElementById("keys"));
  if (event.key === "/") { event.preventDefault(); document.querySelector(".find input[type=search]").focus(); }
});

// ---- Bookmarks of Nacos' own console -------------------------------------------------------------------------------

const [, name, query] = location.hash.match(/^#\/(\w+)(?:\?(.*))?$/) ?? [];
const places = { serviceManagement: "services", serviceDetail: "service", subscriberList: "service", namespace: "namespaces",
  clusterManagement: "cluster", userManagement: "access", rolesManagement: "access", permissionsManagement: "access",
  configurationManagement: "configurations", configdetail: "configuration", configeditor: "configuration" };
if (places[name]) {
  const wanted = new URLSearchParams(query);
  for (const [old, now] of [["name", "serviceName"], ["namespace", "namespaceId"]]) if (wanted.has(old)) wanted.set(now, wanted.get(old));
  const place = places[name] === "service" && !wanted.get("serviceName") ? "services" : places[name];
  location.replace(`${place}?${wanted}`);
}

if (root.dataset.started) live();
