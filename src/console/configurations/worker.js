// Compares two texts, or reads a diff of the node. This runs in a worker, so the page stays usable and can end a job that takes too long.
const CONTEXT_LINES = 3, MAX_ROWS = 2_000, MAX_PART_CHARS = 400;

let parsers;

const linesOf = (text) => text.match(/[^\r\n]*(?:\r\n?|\n)|[^\r\n]+/g) ?? [];
const endOf = (line) => line.slice(-2).match(/\r?\n$|\r$/)?.[0] ?? "";
const bare = (line) => line.slice(0, line.length - endOf(line).length);
const beginning = (text) => text.length > MAX_PART_CHARS ? `${text.slice(0, MAX_PART_CHARS)} …` : text;
const ending = (text) => text.length > MAX_PART_CHARS ? `… ${text.slice(-MAX_PART_CHARS)}` : text;

/** Cuts `line` into three: the beginning that it shares with `other`, the middle that differs, and the shared end. */
function parts(line, other) {
  if (other === undefined) return [beginning(bare(line)), "", ""];
  const [own, theirs] = [bare(line), bare(other)], shortest = Math.min(own.length, theirs.length);
  let start = 0, end = 0;
  while (start < shortest && own[start] === theirs[start]) start++;
  while (start + end < shortest && own.at(-1 - end) === theirs.at(-1 - end)) end++;
  // A cut must not divide a character that consists of two code units.
  if (/[\uD800-\uDBFF]/.test(own[start - 1] ?? "")) start--;
  if (/[\uDC00-\uDFFF]/.test(own[own.length - end] ?? "")) end--;
  return [ending(own.slice(0, start)), beginning(own.slice(start, own.length - end)), beginning(own.slice(own.length - end))];
}

/** Turns a unified diff into blocks of lines like those of `diffArrays`. What it leaves out is a block with a `gap`. */
function blocksOf(unified) {
  const blocks = [];
  let old = 1;
  for (const line of linesOf(unified)) {
    const [sign, text] = [line[0], line.slice(1)], last = blocks.at(-1);
    if (sign === "@") {
      const count = Math.max(Number(text.match(/-(\d+)/)?.[1] ?? 0) - old, 0);
      if (count) blocks.push({ gap: { count }, value: { length: count } });
      old += count;
    } else if (line.startsWith("\\ No newline")) last.value.push(bare(last.value.pop()));
    else if (sign === "\\") blocks.push({ gap: { remark: text.trim() }, value: [] }); // The node says why the diff ends here.
    else if (" +-".includes(sign)) {
      if (last?.sign === sign) last.value.push(text);
      else blocks.push({ sign, added: sign === "+", removed: sign === "-", value: [text] });
      if (sign !== "+") old++;
    }
  }
  return blocks;
}

/** Returns the rows of a table of differences, and the numbers of added and removed lines. */
function compare({ before, after, unified }) {
  const blocks = unified ? blocksOf(unified) : parsers.diffArrays(linesOf(before), linesOf(after));
  const rows = [], totals = { added: 0, removed: 0 };
  let old = 1, fresh = 1, isCut = false;
  const push = (row) => { if (rows.length < MAX_ROWS) rows.push(row()); else isCut = true; };
  blocks.forEach(({ added, removed, gap, value: lines }, at) => {
    if (gap) push(() => ({ kind: "gap", ...gap }));
    else if (added || removed) {
      const kind = added ? "added" : "removed", neighbour = blocks[added ? at - 1 : at + 1];
      const others = neighbour?.[added ? "removed" : "added"] ? neighbour.value : [];
      totals[kind] += lines.length;
      lines.forEach((line, n) => push(() => {
        const other = others[n], end = other !== undefined && endOf(other) !== endOf(line) ? endOf(line) : null;
        return { kind, [added ? "fresh" : "old"]: (added ? fresh : old) + n, parts: parts(line, others.length === lines.length ? other : undefined), end };
      }));
    } else {
      const head = at > 0 ? CONTEXT_LINES : 0, tail = lines.length - (at < blocks.length - 1 ? CONTEXT_LINES : 0);
      lines.forEach((line, n) => {
        if (n < head || n >= tail) push(() => ({ kind: "same", old: old + n, fresh: fresh + n, parts: parts(line) }));
        else if (n === head) push(() => ({ kind: "gap", count: tail - head }));
      });
    }
    if (!added) old += lines.length;
    if (!removed) fresh += lines.length;
  });
  return { rows, isCut, ...totals };
}

// The first answer says that the libraries are loaded. The time limit of a job starts then.
onmessage = async ({ data: { library, input } }) => {
  try {
    parsers ??= await import(library);
  } catch {
    return postMessage({ refusal: "notLoaded" });
  }
  postMessage("started");
  postMessage(compare(input));
};
