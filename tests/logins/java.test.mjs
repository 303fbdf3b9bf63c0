// Tests real Java clients, over HTTP and over gRPC, whose directory fails for longer than their tokens live.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { becomes } from "../console/until.mjs";
import { TTL, permit, startNode } from "./nodes.mjs";
import { startDirectory } from "./slapd.mjs";

// A client looks at its token every 5 s, and may only renew it in the last 15th of its life.
const TTL_S = 120;

function startWorker(t, node, version) {
  const built = `${process.env.JAVA_CLIENTS}-${version}`;
  const child = spawn(process.env.JAVA, [
    "-XX:TieredStopAtLevel=1", `-Duser.home=${node.home}/${version}`, `-Dnacos.server.grpc.port.offset=${node.grpcPort - node.port}`,
    "-cp", `${built}/classes:${readFileSync(`${built}/classpath`, "utf8")}`, "nacre.interop.Worker", node.address, "bob", "secret-of-bob",
  ], { stdio: ["ignore", "pipe", "ignore"] });
  t.signal.addEventListener("abort", () => child.kill("SIGKILL"));
  const worker = { child, printed: "" };
  child.stdout.on("data", (text) => (worker.printed += text));
  return worker;
}

test("Java clients log in through LDAP, and keep working while it hangs and while it is stopped", async (t) => {
  const directory = await startDirectory(t);
  const node = await startNode(t, { ...directory.properties, [TTL]: TTL_S });
  await permit(node, "shop");
  const workers = [];
  for (const version of ["1.4.8", "3.0.3"]) {
    workers.push(startWorker(t, node, version));
    await becomes(() => workers.at(-1).printed.includes("ok\n"), true);
  }
  for (const fault of ["hang", "stop"]) {
    await directory[fault]();
    await sleep((TTL_S + 5) * 1_000);
    for (const worker of workers) {
      assert.equal(worker.child.exitCode, null, `${fault}: ${worker.printed.slice(-500)}`);
      worker.printed = "";
      await becomes(() => worker.printed.includes("ok\n"), true);
    }
  }
  await directory.start();
  directory.remove("bob");
  await becomes(() => workers.map(({ child }) => child.exitCode), [1, 1]);
});
