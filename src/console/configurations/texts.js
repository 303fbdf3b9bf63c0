// The script of the pages about configurations. It shows texts and their differences, and sends exports. A page contains no
// text, only the address from which this script fetches it. Texts enter the page as text nodes only.
/* global faultOf, notices, ours, parameters, requireLogin, say, senders, NOTICE_MS -- defined by console.js */
const JOB_MS = 5_000, MAX_NAMES = 10, DOWNLOAD_MS = 60_000;
const SPLIT_COOKIE = "nacre-side-by-side", YEAR_S = 31_536_000;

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

export const listed = (names) => names.slice(0, MAX_NAMES).join(", ") + (names.length > MAX_NAMES ? ", …" : "");

/** Returns the version of the key as `seen`, and as `text` either `{ content, md5, language, fields, origin }` or null. */
export async function fetchText(address, signal) {
  const answer = await fetch(address, { headers: ours, signal }).catch(() => null);
  if (answer?.ok && answer.headers.get("Content-Type").includes("json")) return answer.json();
  if (answer?.ok) await requireLogin();
  throw { message: words.notLoaded };
}

export async function openEditor(host, options) {
  const [cm, { Editor }] = await Promise.all([import(link("codemirror")), import(link("editor"))]);
  host.editor?.destroy();
  host.editor = new Editor(cm, host, { label: words.text, phrases, ...options });
  return host.editor;
}

// ---- Differences ---------------------------------------------------------------------------------------------------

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

/** Replaces characters that a browser doesn't draw by their symbols or numbers. */
export const visible = (text) => text.replace(/[^\P{Cc}\t]|[\uFEFF\u200B\u2028-\u202E\u2066-\u2069]/gu, (hidden) => {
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
function switchableDiff(rows) {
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

/** Draws a change of the format, a detail or a part of a rule. */
export function drawField({ name, before, after }) {
  const value = (tag, text) => element(text ? tag : "span", "", text || "–");
  return element("p", "long changed", element("b", "", words[`field.${name}`] ?? name), " ", value("del", before), " → ", value("ins", after));
}

/** Returns the elements that show how the text `after` differs from `before`, or what a `unified` diff says. */
export async function differences({ before, after, unified }, isSplit = false) {
  if (!unified && before === after) return [element("p", "", words.sameText)];
  const { refusal, rows, isCut, added, removed } = await compare({ before, after, unified });
  if (refusal) return [element("p", "", `${words.notCompared} ${words[refusal]}`)];
  const remark = isCut ? element("p", "", fill(words.firstRows, rows.length)) : "";
  if (isSplit) return [diffTable(rows, true), remark];
  const { button, table } = switchableDiff(rows);
  return [button, element("p", "", fill(words.totals, added, removed)), table, remark];
}

// ---- Texts that a page shows ---------------------------------------------------------------------------------------

/** Returns the function that puts the text or the differences that `data` names into an element. */
async function prepare({ text, type, before, after, split }) {
  const contents = await Promise.all([text, before, after].map(async (address) => address && (await fetchText(address)).text?.content));
  if (text) return (host) => openEditor(host, { text: contents[0] ?? "", type });
  const elements = await differences({ before: contents[1] ?? "", after: contents[2] ?? "" }, split !== undefined);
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

// ---- Ticked rows and export ----------------------------------------------------------------------------------------

const ticked = () => [...document.querySelectorAll("[name=each]:checked")];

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
  const answer = await fetch(`v1/cs/configs?${fields}`, { headers: ours }).catch(() => { throw { message: notices.unanswered }; });
  if (answer.status === 403) await requireLogin();
  if (!answer.ok) throw await faultOf(answer, await answer.text());
  const href = URL.createObjectURL(await answer.blob());
  Object.assign(element("a"), { href, download: `configurations-${nameOf(fields.get("tenant"))}-${new Date().toISOString().slice(0, 10)}.zip` }).click();
  setTimeout(URL.revokeObjectURL, DOWNLOAD_MS, href);
  form.closest("dialog").close();
};
