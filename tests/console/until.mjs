// Waits for a state instead of a fixed time.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";

const LIMIT_MS = 20_000;
const PAUSE_MS = 50;

/** Returns the result of `read`, or the error if the page was replaced meanwhile, as after a form. */
async function attempt(read) {
  try {
    return await read();
  } catch (error) {
    if (error.message.includes("Execution context was destroyed")) return error;
    throw error;
  }
}

/** Reads a value again and again until it equals `expected`. After a time limit, it fails and shows the difference. */
export async function becomes(read, expected) {
  const end = Date.now() + LIMIT_MS;
  let value = await attempt(read);
  while (!isDeepStrictEqual(value, expected) && Date.now() < end) {
    await sleep(PAUSE_MS);
    value = await attempt(read);
  }
  assert.deepEqual(value, expected);
}
