// The script of the pages about configurations. It shows texts and their differences, runs the editor, and sends the forms
// that console.js can't send. A page contains no text, only the address from which this script fetches it. Texts enter the
// page as text nodes only.
/* global call, ours, parameters, say, senders, NOTICE_MS -- defined by console.js */
const JOB_MS = 5_000, TYPING_MS = 400, CHARS_PER_MS = 2_000, MAX_TEXT_BYTES = 8 << 20, MAX_NAMES = 10, DOWNLOAD_MS = 60_000;
const SPLIT_COOKIE = "nacre-side-by-side", YEAR_S = 31_536_000;
const CONFIGS = "v1/cs/configs", VARIANTS = "v1/cs/variants", REFERENCE = "${nacre.value.", MAX_VALUE_CHARS = 200;
/** No text has this MD5, so compare-and-set with it can only create a configuration. */
const NO_TEXT = "0".repeat(32);

const links = document.querySelector("#texts").dataset, phrases = JSON.parse(links.phrases);
export const words = JSON.parse(links.words);
const link = (name) => new URL(links[name], location.href).href;

/** Replaces each `{}` by the next value, and each `{row|rows}` by the form that fits the value before it. */
export function fill(text, ...values) {
  let last;
  return text.replace(/{(?:(\w+)\|(\w+))?}/g, (_, one, many) => one ? (last === 1 ? one : many) : (last = values.shift()));
}

/** Returns what people call a namespace. The menu has the names. */
export const nameOf = (id) => [...document.querySelectorAll("form.namespace option")].find(({ value }) => value === id)?.text ?? id;

export function element(name, className, ...children) {
  const made = Object.assign(document.createElement(name), className ? { className } : {});
  made.append(...children);
  return made;
}

export function show(note, text) {
  note.textContent = text;
  note.hidden = !text;
}

/** Returns `{ content, md5, details, origin }`, or null if there is no such text. */
async function fetchText(address) {
  const answer = await fetch(address, { headers: ours }).catch(() => null);
  if (!answer?.ok || !answer.headers.get("Content-Type").includes("json")) throw { message: words.notLoaded };
  return answer.json();
}

async function openEditor(host, options) {
  const [cm, { Editor }] = await Promise.all([import(link("codemirror")), import(link("editor"))]);
  host.editor?.destroy();
  host.editor = new Editor(cm, host, { label: words.text, phrases, ...options });
  return host.editor;
}

// ---- Checks and differences ----------------------------------------------------------------------------------------

const idleWorkers = [];

/** Lets worker.js compare two texts. If it takes too long, the worker is ended and the result is a refusal. */
function compare(input) {
  const worker = idleWorkers.pop() ?? new Worker(link("worker"), { type: "module" });
  return new Promise((resolve) => {
    let timer;
    const giveUp = (refusal) => { clearTimeout(timer); worker.terminate(); resolve({ refusal }); };
    worker.onerror = () => giveUp("notLoaded");
    worker.onmessage = ({ data }) => {
      if (data === "started") { timer = setTimeout(giveUp, JOB_MS, "tooSlow"); return; }
      if (data.refusal === "notLoaded") return giveUp(data.refusal); // A worker never repeats a failed import.
      clearTimeout(timer);
      idleWorkers.push(worker);
      resolve(data);
    };
    worker.postMessage({ library: link("parsers"), input });
  });
}

/** Asks the node for the language of a text, the warning about its syntax, which may be empty, and the line that it is about. */
async function checkSyntax(content, { type, dataId }) {
  if (new Blob([content]).size > MAX_TEXT_BYTES) return { warning: words.tooLong };
  try {
    const fields = new URLSearchParams({ dataId: dataId.value, type: type.value, content });
    const { language, mistake } = JSON.parse(await call("POST v1/cs/syntax", fields));
    if (!mistake) return { language, warning: "" };
    const { line, column, message } = mistake;
    return { language, line, warning: fill(words.broken, language.toUpperCase(), line, column, phrases[message] ?? message) };
  } catch {
    return { warning: words.notChecked };
  }
}

/** Replaces characters that a browser doesn't draw by their symbols or numbers. */
const visible = (text) => text.replace(/[^\P{Cc}\t]|[\uFEFF\u200B\u2028-\u202E\u2066-\u2069]/gu, (hidden) => {
  const code = hidden.charCodeAt(0);
  return code < 32 ? String.fromCharCode(0x2400 + code) : `‹U+${code.toString(16).toUpperCase().padStart(4, "0")}›`;
});

function diffRow({ kind, old = "", fresh = "", parts, end, count, remark }) {
  if (kind === "gap") return element("tr", kind, Object.assign(element("td", "", remark ?? fill(words.sameLines, count)), { colSpan: 4 }));
  const [first, middle, last] = parts.map(visible);
  const text = element("td", "line", first, middle && element(kind === "added" ? "ins" : "del", "", middle), last);
  if (typeof end === "string") text.append(" ", element("span", "mark", { "\n": "LF", "\r\n": "CRLF", "\r": "CR" }[end] ?? words.noLineEnd));
  return element("tr", kind, element("td", "", old), element("td", "", fresh), element("td", "", { added: "+", removed: "−" }[kind] ?? ""), text);
}

/** Draws rows of differences in two columns, with the removed lines beside the added ones. */
function sideBySide(rows) {
  const pairs = [];
  let free = 0; // The index of the first pair whose right side is empty.
  for (const row of rows) {
    if (row.kind === "added") (pairs[free++] ??= [])[1] = row;
    else if (row.kind === "removed") pairs.push([row]);
    else free = pairs.push([row, row]);
  }
  const half = (row, side) => {
    if (!row) return [element("td"), element("td", "line")];
    const { cells } = diffRow(row);
    cells[3].classList.add(row.kind);
    return [cells[side], cells[3]];
  };
  return pairs.map(([left, right]) => left?.kind === "gap" ? diffRow(left) : element("tr", "", ...half(left, 0), ...half(right, 1)));
}

function diffTable(rows, isSplit) {
  return element("table", isSplit ? "paired" : "", element("tbody", "", ...(isSplit ? sideBySide(rows) : rows.map(diffRow))));
}

let prefersSplit = document.cookie.split("; ").includes(`${SPLIT_COOKIE}=true`);

/** Returns a table of differences, and the button that switches all such tables between one column and two. */
export function switchableDiff(rows) {
  const button = Object.assign(element("button", "small layout", words.sideBySide), { type: "button" }), holder = element("div");
  button.redraw = () => {
    button.ariaPressed = String(prefersSplit);
    holder.replaceChildren(diffTable(rows, prefersSplit));
  };
  button.onclick = () => {
    prefersSplit = !prefersSplit;
    document.cookie = `${SPLIT_COOKIE}=${prefersSplit}; max-age=${YEAR_S}; samesite=lax`;
    for (const one of document.querySelectorAll(".diff .layout")) one.redraw();
  };
  button.redraw();
  return { button, table: holder };
}

/** Returns the elements that show how the text `after` differs from `before`. */
async function differences(before, after, isSplit = false) {
  if (before === after) return [element("p", "", words.sameText)];
  const { refusal, rows, isCut, added, removed } = await compare({ before, after });
  if (refusal) return [element("p", "", `${words.notCompared} ${words[refusal]}`)];
  const remark = isCut ? element("p", "", fill(words.firstRows, rows.length)) : "";
  if (isSplit) return [diffTable(rows, true), remark];
  const { button, table } = switchableDiff(rows);
  return [button, element("p", "", fill(words.totals, added, removed)), table, remark];
}

// ---- Texts that a page shows ---------------------------------------------------------------------------------------

/** Returns the function that puts the text or the differences that `data` names into an element. */
async function prepare({ text, type, before, after, split }) {
  const contents = await Promise.all([text, before, after].map(async (address) => address && (await fetchText(address))?.content));
  if (text) return (host) => openEditor(host, { text: contents[0] ?? "", type });
  const elements = await differences(contents[1] ?? "", contents[2] ?? "", split !== undefined);
  return (host) => host.replaceChildren(...elements);
}

/** Draws the texts and differences of the page. The addresses contain the MD5s, so a changed text is drawn again. */
async function drawTexts() {
  for (const host of document.querySelectorAll("[data-text], [data-after]")) {
    const wanted = JSON.stringify(host.dataset);
    if (host.drawn === wanted || host.closest("details:not([open])")) continue;
    host.drawn = wanted;
    try {
      const draw = await prepare(host.dataset);
      if (host.drawn === wanted) await draw(host);
    } catch {
      host.drawn = null; // The next refresh tries again.
      say(words.notLoaded, "bad", NOTICE_MS);
    }
  }
}

document.addEventListener("refreshed", drawTexts);
document.addEventListener("toggle", drawTexts, true);
drawTexts();

// ---- The editor ----------------------------------------------------------------------------------------------------

function describeReach(answer) {
  const { listeners, missingMembers } = JSON.parse(answer);
  const placeholders = ["", "-", "unknown", "DEFAULT"]; // These are those of `model::is_app_name`.
  const names = listeners.filter(({ reached }) => reached).map(({ ip, appName }) => placeholders.includes(appName ?? "") ? ip : `${ip} (${appName})`);
  const reach = names.length ? fill(words.reaches, names.length, listeners.length, listed(names)) : fill(words.reachesNobody, listeners.length);
  return missingMembers.length ? `${reach} ${fill(words.reachIsPartial, listed(missingMembers))}` : reach;
}

/** The form in which a text is written, together with the dialog that shows the differences and publishes it. */
class Draft {
  #form; #dialog = document.querySelector("#review"); #editor; #typing; #checks = 0; #isPublished = false;
  /** How long the user must pause before the text is checked. A check sends all of it, so a long text waits longer. */
  #pauseMs = TYPING_MS;
  /** The stored text that the user knows about, or null. Publishing succeeds only while it is still the stored one. */
  #base = null;
  /** The same for the variants, of which only the MD5s are needed. */
  #variantMd5s = new Map();
  /** The details that a publication keeps if the draft began as a variant. */
  #startDetails;
  #previews = 0;
  /** The values of the form when it was opened. */
  #firstFields;
  /** Says what somebody else has done since the editor was opened. It is empty if nobody has done anything. */
  #conflict = "";
  /** What the node has said about the references of the text, and whether the user has seen the risks of publishing it. */
  #references = {}; #isForced = false;

  async open(form) {
    this.#form = form;
    const { stored, start, startName } = form.dataset, { type, dataId } = form.elements;
    this.#firstFields = parameters(form);
    const [base, other] = await Promise.all([stored, start].map((address) => address ? fetchText(address) : null));
    this.#base = base;
    if (other) {
      this.#variantMd5s.set(startName, other.md5);
      this.#startDetails = { encryptedDataKey: "", ...other.details };
    }
    const text = (other ?? base)?.content ?? "";
    const fills = form.querySelector("#fills"), handlers = { onChange: () => this.#checkSoon(), onLeave: () => fills.focus(), bar: fills.parentElement };
    this.#editor = await openEditor(form.querySelector(".text"), { text, type: type.value, ...handlers });
    // The class is on the body, because a refresh resets the attributes of the form.
    const fillWindow = (isFull) => { fills.ariaPressed = String(document.body.classList.toggle("full", isFull)); };
    fills.addEventListener("click", () => { fillWindow(fills.ariaPressed !== "true"); this.#editor.focus(); });
    form.addEventListener("keydown", ({ key, target }) => { if (key === "Escape" && !target.closest(".text")) fillWindow(false); });
    const setType = () => { this.#editor.type = type.value; this.#checkSoon(); };
    const followName = () => {
      const ending = dataId.value.match(/\.(\w+)$/)?.[1].toLowerCase().replace(/^yml$/, "yaml");
      if ([...type.options].some(({ value }) => value === ending)) type.value = ending;
      setType();
    };
    type.addEventListener("change", setType);
    dataId.addEventListener("input", followName);
    form.addEventListener("submit", (event) => { event.preventDefault(); this.#review().catch(({ message }) => say(message, "bad", NOTICE_MS)); });
    this.#dialog.addEventListener("input", () => this.#followAudience());
    senders.review = (review) => this.#publish(review);
    addEventListener("beforeunload", (event) => { if (this.#editor.isChanged && !this.#isPublished) event.preventDefault(); });
    document.addEventListener("refreshed", () => this.#noticeOthers());
    form.querySelector("button.main").disabled = false;
    this.#check();
  }

  #noticeOthers() {
    const { stored, md5 } = this.#form.dataset;
    this.#form.querySelector("#meanwhile").hidden = !stored || md5 === (this.#base?.md5 ?? "");
  }

  #checkSoon() {
    this.#checks++;
    clearTimeout(this.#typing);
    this.#typing = setTimeout(() => this.#check(), this.#pauseMs);
  }

  async #check() {
    clearTimeout(this.#typing);
    const number = ++this.#checks, note = this.#form.querySelector("#syntax");
    const { text } = this.#editor;
    this.#pauseMs = TYPING_MS + text.length / CHARS_PER_MS;
    const [{ language, warning, line }, references] = await Promise.all([checkSyntax(text, this.#form.elements), this.#askReferences(text)]);
    if (number !== this.#checks) return warning; // The user has continued to type.
    if (language) this.#editor.type = language;
    this.#showReferences(references);
    show(note, warning || this.#refusal);
    if (line) note.append(Object.assign(element("button", "small", words.showLine), { type: "button", onclick: () => this.#editor.goTo(line) }));
    this.#editor.markFault(line);
    return warning;
  }

  /** Asks the node about the references of a text. Without an answer, the publication will say what is wrong. */
  async #askReferences(content) {
    if (![content, this.#base?.content].some((text) => text?.includes(REFERENCE))) return {};
    const fields = this.#named({ type: this.#form.elements.type.value, content });
    fields.set("dataId", fields.get("dataId") || "new");
    return call("POST v1/cs/values/review", fields).then(JSON.parse, () => ({}));
  }

  /** Lists the references below the text, each with its value unless that is secret. */
  #showReferences(answer) {
    this.#references = answer;
    const list = this.#form.querySelector("#references"), instead = { secret: words.secretValue, missing: words.missingValue };
    const cut = (text) => visible(text.slice(0, MAX_VALUE_CHARS)) + (text.length > MAX_VALUE_CHARS ? "…" : "");
    const entry = ({ name, kind, text }) => [element("dt", "mono long", `${REFERENCE}${name}}`), element("dd", `long ${kind}`, instead[kind] ?? cut(text))];
    list.replaceChildren(...(answer.references ?? []).flatMap(entry));
    list.hidden = !list.firstChild;
  }

  /** Why the references keep the text from being published. It is empty if they don't. */
  get #refusal() {
    const missing = this.#references.references?.filter(({ kind }) => kind === "missing").map(({ name }) => name);
    return missing?.length ? fill(words.missingValues, listed(missing)) : this.#references.refusal ?? "";
  }

  /** Returns the address of `page` for the configuration in the form. */
  #address(page, more = {}) {
    const { tenant, dataId, group } = this.#form.elements;
    return `${page}?${new URLSearchParams({ namespaceId: tenant.value, dataId: dataId.value, group: group.value, ...more })}`;
  }

  /** Opens the dialog with the differences to the text that is stored now. */
  async #review() {
    const text = this.#editor.text, part = (name) => this.#dialog.querySelector(name);
    if (!text.trim()) throw { message: words.blank };
    if (new Blob([text]).size > MAX_TEXT_BYTES) throw { message: words.tooLong };
    const [now] = await Promise.all([fetchText(this.#address("configuration-text")), this.#findUnseenVariant()]);
    if (!this.#form.dataset.stored) this.#conflict = now ? fill(words.exists, now.origin) : "";
    else if (now?.md5 !== this.#base?.md5) this.#conflict = now ? fill(words.conflict, now.origin) : words.deleted;
    this.#base = now;
    this.#noticeOthers();
    const [warning, elements] = await Promise.all([this.#check(), differences(now?.content ?? "", text)]);
    if (this.#refusal) throw { message: this.#refusal };
    const { dropped = [], lockouts = [] } = this.#references;
    const risks = [dropped.length && fill(words.dropsSecrets, listed(dropped)), lockouts.length && fill(words.locksOut, listed(lockouts))];
    this.#isForced = risks.some(Boolean);
    show(part("#risks"), risks.filter(Boolean).join(" "));
    const { tenant, group, dataId } = this.#form.elements;
    part("#reviewed").textContent = [nameOf(tenant.value), group.value, dataId.value].join(" / ");
    show(part("#conflict"), this.#conflict);
    show(part("#broken"), warning);
    show(part("[role=alert]"), "");
    part(".diff").replaceChildren(...elements);
    this.#followAudience();
    if (!this.#dialog.open) this.#dialog.showModal();
    part("h2").focus(); // A long table must start at its top, and a second Enter must not publish unseen differences.
  }

  /** Looks whether publishing would replace or end a text of a variant that the user doesn't know of, and notes that conflict. */
  async #findUnseenVariant() {
    for (const name of [this.#variantName, this.#form.dataset.startName].filter(Boolean)) {
      const variant = await fetchText(this.#address("configuration-text", { variant: name }));
      if (!variant || variant.md5 === this.#variantMd5s.get(name)) continue;
      this.#variantMd5s.set(name, variant.md5);
      this.#conflict = fill(words.variantConflict, name, variant.origin);
      return true;
    }
    return false;
  }

  get #audience() {
    return this.#dialog.querySelector("[name=audience]")?.value ?? "";
  }

  /** The parameters that say who gets the text. There are none if it is for all clients. */
  get #rule() {
    const inputs = this.#dialog.querySelectorAll(`[data-audience="${this.#audience}"] input`);
    const clean = ({ name, value }) => name === "betaIps" ? value.split(/[\s,]+/).filter(Boolean).join(",") : value.trim();
    return Object.fromEntries([...inputs].map((input) => [input.name, clean(input)]));
  }

  /** The name of the variant that is published, or an empty text. */
  get #variantName() {
    const { grayName, tag } = this.#rule;
    return { labels: grayName, tag: `tag_${tag}`, beta: "beta" }[this.#audience] ?? "";
  }

  /** Returns the parameters that name the configuration in a call of the API, and `more`. */
  #named(more) {
    const { tenant, dataId, group } = this.#form.elements;
    return new URLSearchParams({ tenant: tenant.value, dataId: dataId.value, group: group.value, ...more });
  }

  /** Shows the fields of the chosen kind of rule, and names the action. */
  #followAudience() {
    for (const part of this.#dialog.querySelectorAll("[data-audience]")) {
      part.hidden = part.dataset.audience !== this.#audience;
      for (const input of part.querySelectorAll("input")) input.disabled = part.hidden;
    }
    const forAll = (this.#conflict && this.#base) || this.#isForced ? words.replace : words.publish;
    this.#dialog.querySelector("button.main").textContent = this.#audience ? words.publishVariant : forAll;
    this.#preview();
  }

  /** Says which listeners the rule would reach, or what is wrong with it. */
  async #preview() {
    const number = ++this.#previews, note = this.#dialog.querySelector("#reach"), rule = this.#rule;
    if (!note) return;
    if (!this.#audience || !(rule.grayRuleExp || rule.tag || rule.betaIps)) return show(note, "");
    await new Promise((resolve) => setTimeout(resolve, TYPING_MS));
    if (number !== this.#previews) return; // The user has continued to type.
    const text = await call(`GET ${VARIANTS}/reach?${this.#named(rule)}`).then(describeReach, ({ message }) => message);
    if (number === this.#previews) show(note, text);
  }

  async #publish() {
    const fields = parameters(this.#form), name = this.#variantName, { startName } = this.#form.dataset;
    if (this.#audience && !(this.#rule.grayRuleExp || this.#rule.tag || this.#rule.betaIps)) throw { message: words.noRule };
    if (await this.#findUnseenVariant()) return this.#review();
    for (const [part, value] of Object.entries(this.#rule)) fields.set(part, value);
    fields.set("content", this.#editor.text);
    if (this.#isForced) fields.set("force", "true");
    // A publication replaces all details, so those that the user hasn't changed are sent as they are stored.
    for (const [name, value] of Object.entries({ ...this.#base?.details, ...this.#startDetails })) {
      if (fields.get(name) === this.#firstFields.get(name)) fields.set(name, value);
    }
    const casMd5 = (name ? this.#variantMd5s.get(name) : this.#base?.md5) ?? NO_TEXT;
    try {
      await call(`POST ${name ? VARIANTS : CONFIGS}`, fields, { headers: { casMd5 } });
    } catch (fault) {
      if (fault.message.includes("Cas publish fail")) return this.#review();
      this.#isForced ||= fault.message.includes("force=true"); // The dialog shows the risk, so the next click may take it.
      throw fault;
    }
    // The text began as a variant, and now it is for all clients or has another name.
    if (startName && startName !== name) await call(`DELETE ${VARIANTS}`, this.#named({ grayName: startName }));
    this.#isPublished = true;
    location.href = this.#address("configuration", name ? { part: "variants", variant: name } : {});
  }
}

const draft = document.querySelector("#draft");
if (draft) new Draft().open(draft).catch(() => say(words.notLoaded, "bad"));

// ---- Ticked rows, export and rollback ------------------------------------------------------------------------------

const ticked = () => [...document.querySelectorAll("[name=each]:checked")];
const listed = (names) => names.slice(0, MAX_NAMES).join(", ") + (names.length > MAX_NAMES ? ", …" : "");

// A dialog for the ticked rows names them, and gets their ids.
document.addEventListener("click", ({ target }) => {
  const dialog = document.getElementById(target.closest("[data-opens]")?.dataset.opens), names = dialog?.querySelector("[data-ticked]");
  if (!names) return;
  names.textContent = fill(words.ticked, ticked().length, listed(ticked().map((box) => box.dataset.name)));
  dialog.querySelector("[name=ids]").value = ticked().map((box) => box.value).join(",");
});

// A plain link can't download the archive, because the API takes the login only together with the header of the console.
senders.export = senders["export-all"] = async (form) => {
  const fields = parameters(form);
  fields.set(fields.get("form"), "true");
  fields.delete("form");
  const answer = await fetch(`${CONFIGS}?${fields}`, { headers: ours });
  if (!answer.ok) throw { message: (await answer.text()).replace(/^caused: |;$/g, "") || answer.statusText };
  const href = URL.createObjectURL(await answer.blob());
  Object.assign(element("a"), { href, download: `configurations-${nameOf(fields.get("tenant"))}-${new Date().toISOString().slice(0, 10)}.zip` }).click();
  setTimeout(URL.revokeObjectURL, DOWNLOAD_MS, href);
  form.closest("dialog").close();
};

// The dialog for a rollback shows what the version of the chosen row would change.
document.addEventListener("click", ({ target }) => {
  const address = target.closest("[data-restores]")?.dataset.restores, host = document.querySelector("#rollback .diff");
  if (!address) return;
  host.replaceChildren();
  host.drawn = null;
  host.dataset.after = address;
  drawTexts();
});

senders.rollback = async (form) => {
  const fields = parameters(form), headers = { casMd5: fields.get("casMd5") || NO_TEXT };
  fields.delete("casMd5");
  try {
    await call(form.dataset.api, fields, { headers });
  } catch (fault) {
    throw fault.message.includes("Cas publish fail") ? { message: words.rollbackConflict } : fault;
  }
  location.href = form.dataset.then;
};
