// The script of the editor. It checks the text while the user types, shows all that a publication would change, and publishes
// only while the configuration still is what it has shown.
/* global call, explain, once, parameters, refuse, senders, say -- defined by console.js */
const { differences, drawField, element, fetchText, fill, listed, nameOf, openEditor, show, visible, words } =
  await import(document.querySelector("#texts").src);

const TYPING_MS = 400, CHARS_PER_MS = 2_000, MAX_TEXT_BYTES = 8 << 20, MAX_VALUE_CHARS = 200;
/** The answer to a publication counts as lost after this time, and a slow line gets more for a long text. */
const ANSWER_MS = 20_000, SENT_CHARS_PER_MS = 20;
/** After a lost answer, the node is asked this often what it has, with this pause. */
const ATTEMPTS = 30, AGAIN_MS = 1_000;
const CONFIGS = "v1/cs/configs", VARIANTS = "v1/cs/variants", REFERENCE = "${nacre.value.";
/** No text has this MD5, so compare-and-set with it can only create a configuration. */
const NO_TEXT = "0".repeat(32);
/** Stands for the text for all clients among the names of variants. */
const MAIN = "";
const RULE = ["betaIps", "grayRuleExp", "grayPriority"];

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const isSame = (one, other) => one?.md5 === other?.md5 && JSON.stringify(one?.fields) === JSON.stringify(other?.fields);

/** Asks the node for the language of a text, the warning about its syntax, which may be empty, and the line that it is about. */
async function checkSyntax(content, { type, dataId }) {
  if (new Blob([content]).size > MAX_TEXT_BYTES) return { warning: words.tooLong };
  try {
    const fields = new URLSearchParams({ dataId: dataId.value, type: type.value, content });
    const { language, mistake } = JSON.parse(await call("POST v1/cs/syntax", fields));
    if (!mistake) return { language, warning: "" };
    const { line, column } = mistake, [message] = await explain([mistake.message]);
    return { language, line, warning: fill(words.broken, language.toUpperCase(), line, column, message) };
  } catch {
    return { warning: words.notChecked };
  }
}

function describeReach(answer) {
  const { listeners, missingMembers } = JSON.parse(answer);
  const placeholders = ["", "-", "unknown", "DEFAULT"]; // These are those of `model::is_app_name`.
  const names = listeners.filter(({ reached }) => reached).map(({ ip, appName }) => placeholders.includes(appName ?? "") ? ip : `${ip} (${appName})`);
  const reach = names.length ? fill(words.reaches, names.length, listeners.length, listed(names)) : fill(words.reachesNobody, listeners.length);
  return missingMembers.length ? `${reach} ${fill(words.reachIsPartial, listed(missingMembers))}` : reach;
}

/** The form in which a text is written, together with the dialog that shows the differences and publishes it. */
class Draft {
  #form; #dialog = document.querySelector("#review"); #editor; #typing; #checks = 0; #previews = 0;
  /** How long the user must pause before the text is checked. A check sends all of it, so a long text waits longer. */
  #pauseMs = TYPING_MS;
  /** The name of the variant that the draft began as, or `MAIN`. */
  #start;
  /** The stored texts that the user knows about by their names, and the version of the key when they were read. */
  #known = new Map(); #seen;
  /** The format, the details and the rule that the draft has unless the user changes them. */
  #inherited = {};
  /** The value of each field of the form and the dialog as long as the user hasn't changed it. */
  #untouched = new Map();
  /** Says what somebody else has done since the editor was opened. It is empty if nobody has done anything. */
  #conflict = "";
  /** What the node has said about the references of the text, and whether the user has seen the risks of publishing it. */
  #references = {}; #isForced = false;
  /** The stored text that the dialog compares the draft with. */
  #compared;
  /** Whether a publication may have arrived without its answer, and whether one is known to have. */
  #wasSent = false; #isPublished = false;

  async open(form) {
    this.#form = form;
    this.#start = form.dataset.startName ?? MAIN;
    const { type, dataId } = form.elements;
    for (const input of [...form.elements, ...this.#dialog.querySelectorAll("input")].filter(({ name }) => name)) {
      this.#untouched.set(input, input.defaultValue?.replace(/[\r\n]/g, "") ?? input.value); // A field drops line breaks.
    }
    if ("stored" in form.dataset) await this.#look();
    this.#conflict = "";
    const text = this.#known.get(this.#start)?.content ?? "";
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
    form.addEventListener("submit", (event) => { event.preventDefault(); once(form, () => this.#review()); });
    this.#dialog.addEventListener("input", () => this.#drawChanges());
    senders.review = () => this.#publish();
    form.isChanged = () => !this.#isPublished && (this.#editor.isChanged || [...this.#untouched].some(([input, value]) => input.value !== value));
    addEventListener("beforeunload", (event) => { if (form.isChanged()) event.preventDefault(); });
    document.addEventListener("refreshed", () => { form.querySelector("#meanwhile").hidden = (form.dataset.seen ?? this.#seen) === this.#seen; });
    form.querySelector("button.main").disabled = false;
    this.#check();
  }

  // ---- Checks ------------------------------------------------------------------------------------------------------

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
    if (![content, this.#known.get(MAIN)?.content].some((text) => text?.includes(REFERENCE))) return {};
    const fields = this.#named({ type: this.#form.elements.type.value, content });
    fields.set("dataId", fields.get("dataId") || "new");
    const answer = await call("POST v1/cs/values/review", fields).then(JSON.parse, () => ({}));
    if (answer.refusal) [answer.refusal] = await explain([answer.refusal]);
    return answer;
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

  // ---- What is stored, and what would be published -------------------------------------------------------------------

  /** Returns the address of `page` for the configuration in the form. */
  #address(page, more = {}) {
    const { tenant, dataId, group } = this.#form.elements;
    return `${page}?${new URLSearchParams({ namespaceId: tenant.value, dataId: dataId.value, group: group.value, ...more })}`;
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

  /** The name of the variant that is published, or `MAIN`. */
  get #variantName() {
    const { grayName, tag } = this.#rule;
    return { labels: grayName, tag: `tag_${tag}`, beta: "beta" }[this.#audience] ?? MAIN;
  }

  /** Returns the parameters that name the configuration in a call of the API, and `more`. */
  #named(more) {
    const { tenant, dataId, group } = this.#form.elements;
    return new URLSearchParams({ tenant: tenant.value, dataId: dataId.value, group: group.value, ...more });
  }

  get #hasRule() {
    const { grayRuleExp, tag, betaIps } = this.#rule;
    return Boolean(grayRuleExp || tag || betaIps);
  }

  /** Reads the texts that publishing would replace or end. Returns true and notes the conflict if one is new to the user. */
  async #look(signal) {
    const found = new Map();
    let seen; // The first answer has the oldest version, so any change after it makes the publication fail.
    for (const name of new Set([MAIN, this.#start, this.#variantName])) {
      const answer = await fetchText(this.#address("configuration-text", name ? { variant: name } : {}), signal);
      seen ??= answer.seen;
      if (!isSame(answer.text, this.#known.get(name))) found.set(name, answer.text);
    }
    this.#seen = seen;
    this.#form.querySelector("#meanwhile").hidden = true;
    for (const [name, text] of found) {
      this.#known.set(name, text);
      this.#conflict = this.#describeConflict(name, text);
    }
    this.#inherit();
    return found.size > 0;
  }

  #describeConflict(name, text) {
    if (name) return text ? fill(words.variantConflict, name, text.origin) : fill(words.variantEnded, name);
    if (!text) return words.deleted;
    return fill("stored" in this.#form.dataset ? (this.#audience ? words.mainConflict : words.conflict) : words.exists, text.origin);
  }

  /** Gives the stored values to the fields that the user hasn't changed. What a variant leaves unset is that of the main text. */
  #inherit() {
    const own = this.#known.get(this.#start);
    if (!own) return;
    const main = { ...this.#known.get(MAIN)?.fields, encryptedDataKey: "" }; // A key belongs to one text.
    this.#inherited = Object.fromEntries(Object.entries(own.fields).map(([name, value]) => [name, value || main[name] || ""]));
    for (const [input, untouched] of this.#untouched) {
      const value = input.name === "type" ? own.language : this.#inherited[input.name];
      if (input.value !== untouched || value === undefined || (!value && RULE.includes(input.name))) continue;
      input.value = value;
      this.#untouched.set(input, input.value);
    }
  }

  /** The format, the details and the rule that would be published. */
  get #fields() {
    const fields = Object.fromEntries(Object.entries(this.#inherited).filter(([name]) => !RULE.includes(name)));
    for (const [name, value] of parameters(this.#form)) {
      // A stored value may have line breaks, which its field can't show.
      if (value !== fields[name]?.replace(/[\r\n]/g, "")) fields[name] = value;
    }
    // A variant that is plain text gets the format of the main text.
    if (this.#audience && fields.type === "text") fields.type = this.#known.get(MAIN)?.fields.type ?? "text";
    return { ...fields, ...this.#rule };
  }

  /** Returns how the fields differ from those of a stored `text`. The rule of a new variant needs no comparison. */
  #changesOf(text) {
    const fields = this.#fields, isReplaced = text === this.#known.get(this.#variantName);
    const all = Object.entries(text?.fields ?? {}).map(([name, before]) => ({ name, before, after: fields[name] ?? "" }));
    return all.filter(({ name, before, after }) => before !== after && (isReplaced || !RULE.includes(name)));
  }

  /** Whether the node has the draft, although the answer to its publication is missing. */
  get #hasArrived() {
    const stored = this.#known.get(this.#variantName);
    return this.#wasSent && stored?.content === this.#editor.text && !this.#changesOf(stored).length;
  }

  // ---- The dialog --------------------------------------------------------------------------------------------------

  /** Opens the dialog with the differences to what is stored now. */
  async #review() {
    const { text } = this.#editor;
    if (!text.trim()) throw { message: words.blank };
    if (new Blob([text]).size > MAX_TEXT_BYTES) throw { message: words.tooLong };
    if (!("stored" in this.#form.dataset)) { // The name may have changed.
      this.#known.clear();
      this.#inherited = {};
      this.#conflict = "";
    }
    await this.#look();
    return this.#hasArrived ? this.#finish() : this.#draw();
  }

  async #draw() {
    const part = (name) => this.#dialog.querySelector(name), warning = await this.#check();
    if (this.#refusal) throw { message: this.#refusal };
    const { dropped = [], lockouts = [] } = this.#references;
    const risks = [dropped.length && fill(words.dropsSecrets, listed(dropped)), lockouts.length && fill(words.locksOut, listed(await explain(lockouts)))];
    this.#isForced = risks.some(Boolean);
    show(part("#risks"), risks.filter(Boolean).join(" "));
    const { tenant, group, dataId } = this.#form.elements;
    part("#reviewed").textContent = [nameOf(tenant.value), group.value, dataId.value].join(" / ");
    show(part("#conflict"), this.#conflict);
    show(part("#broken"), warning);
    show(part("[role=alert]"), "");
    this.#compared = undefined;
    await this.#drawChanges();
    if (!this.#dialog.open) this.#dialog.showModal();
    part("h2").focus(); // A long table must start at its top, and a second Enter must not publish unseen differences.
  }

  /** Shows the fields of the chosen kind of rule, names the action, and draws what it changes for those clients. */
  async #drawChanges() {
    const part = (name) => this.#dialog.querySelector(name), name = this.#variantName;
    for (const group of this.#dialog.querySelectorAll("[data-audience]")) {
      group.hidden = group.dataset.audience !== this.#audience;
      for (const input of group.querySelectorAll("input")) input.disabled = group.hidden;
    }
    const replaced = this.#known.get(name), before = replaced ?? this.#known.get(MAIN) ?? null;
    const forAll = (this.#conflict && before) || this.#isForced ? words.replace : words.publish;
    part("button.main").textContent = this.#audience ? words.publishVariant : forAll;
    this.#preview();
    part(".fields").replaceChildren(...[
      this.#endsStart && element("p", "long", fill(words.endsVariant, this.#start)),
      name && replaced && element("p", "long soft", fill(words.comparedWith, name)),
      ...this.#changesOf(before).map(drawField),
    ].filter(Boolean));
    if (before === this.#compared) return;
    this.#compared = before;
    const elements = await differences({ before: before?.content ?? "", after: this.#editor.text });
    if (before === this.#compared) part(".diff").replaceChildren(...elements);
  }

  /** Whether the text began as a variant, and now is for all clients or has another name. */
  get #endsStart() {
    return this.#start !== MAIN && this.#start !== this.#variantName && Boolean(this.#known.get(this.#start));
  }

  /** Says which listeners the rule would reach, or what is wrong with it. */
  async #preview() {
    const number = ++this.#previews, note = this.#dialog.querySelector("#reach"), rule = this.#rule;
    if (!note) return;
    if (!this.#audience || !this.#hasRule) return show(note, "");
    await new Promise((resolve) => setTimeout(resolve, TYPING_MS));
    if (number !== this.#previews) return; // The user has continued to type.
    const text = await call(`GET ${VARIANTS}/reach?${this.#named(rule)}`).then(describeReach, ({ message }) => message);
    if (number === this.#previews) show(note, text);
  }

  // ---- Publishing --------------------------------------------------------------------------------------------------

  async #publish() {
    if (this.#isPublished) return;
    if (this.#audience && !this.#hasRule) throw { message: words.noRule };
    const isOutdated = await this.#look();
    if (this.#hasArrived) return this.#finish();
    if (isOutdated) return this.#draw();
    const name = this.#variantName, content = this.#editor.text;
    const fields = this.#named({ ...this.#fields, content, seen: this.#seen, force: this.#isForced });
    // In a rolling upgrade, the MD5 is what all members check.
    const headers = { casMd5: this.#known.get(name)?.md5 ?? NO_TEXT }, signal = AbortSignal.timeout(ANSWER_MS + Math.ceil(content.length / SENT_CHARS_PER_MS));
    try {
      await call(`POST ${name ? VARIANTS : CONFIGS}`, fields, { headers, signal });
    } catch (fault) {
      this.#isForced ||= fault.reason?.includes("force=true"); // The dialog shows the risk, so the next click may take it.
      // A browser may repeat a request whose connection has broken, so an outdated publication may have met itself.
      if (!fault.isLost && !fault.isOutdated && !(fault.status >= 500)) throw fault;
      this.#wasSent = true;
      if (fault.isLost) refuse(this.#dialog.querySelector("form"), { message: words.findingOut });
      const hasChanged = await this.#lookPatiently();
      if (this.#hasArrived) return this.#finish();
      if (hasChanged) return this.#draw();
      throw fault.isLost ? { message: words.notPublished } : fault;
    }
    return this.#finish();
  }

  /** Like `#look`, but waits for a node that is away. */
  async #lookPatiently() {
    for (let attempt = 0; attempt < ATTEMPTS && this.#dialog.open; attempt++) {
      try { return await this.#look(AbortSignal.timeout(ANSWER_MS)); } catch { await sleep(AGAIN_MS); }
    }
    throw { message: words.stillUnknown };
  }

  /** Ends the variant that the draft has left, unless somebody has changed it since, and leaves the editor. */
  async #finish() {
    this.#wasSent = true;
    if (this.#endsStart) {
      const { seen, text } = await fetchText(this.#address("configuration-text", { variant: this.#start }));
      if (isSame(text, this.#known.get(this.#start))) await call(`DELETE ${VARIANTS}`, this.#named({ grayName: this.#start, seen }));
    }
    this.#isPublished = true;
    const name = this.#variantName;
    location.href = this.#address("configuration", name ? { part: "variants", variant: name } : {});
  }
}

const draft = document.querySelector("#draft");
if (draft) new Draft().open(draft).catch(() => say(words.notLoaded, "bad"));
