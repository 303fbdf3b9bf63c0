// The script that renews the pictures of the manual only runs for a release, so this keeps it working in between.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readdir } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

test("the script saves the pictures that the manual shows", async () => {
  const folder = await mkdtemp(join(tmpdir(), "nacre-pictures-"));
  await promisify(execFile)(process.execPath, [fileURLToPath(new URL("pictures.mjs", import.meta.url)), folder, 2]);
  const shown = (await readdir(new URL("../../src/console", import.meta.url))).filter((name) => name.endsWith(".png"));
  assert.deepEqual((await readdir(folder)).sort(), shown.sort());
});
