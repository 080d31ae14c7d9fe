/**
 * Sets up a new network and mount namespace, runs a command in it, and reports its attempts to leave.
 * Usage: unshare --net --mount node inside.mjs watched|closed COMMAND...
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { constants, networkInterfaces } from "node:os";

import { EVENTS_FD, sendEvent } from "../events.mjs";
import { isolateFiles } from "./files.mjs";
import { rejectedPackets, startLoopback, watchPackets } from "./network.mjs";
import { RESOLVER_ADDRESS, startResolver } from "./resolver.mjs";

/** An ordinary user has capabilities only for the setup. With them, tests would bypass file permissions. */
const DROP_CAPABILITIES =
  process.getuid?.() === 0 ? [] : ["setpriv", "--inh-caps=-all", "--ambient-caps=-all"];

const [mode, ...command] = process.argv.slice(2);
try {
  if (Object.keys(networkInterfaces()).length > 0) throw new Error("expected a new network namespace");
  startLoopback();
  if (mode === "watched") watchPackets();
  isolateFiles(RESOLVER_ADDRESS);
  await startResolver((name) => sendEvent({ kind: "escape", attempt: `look up ${name}`, atMs: Date.now() }));

  const [program = "", ...args] = [...DROP_CAPABILITIES, ...command];
  const env = { ...process.env, DUCK_TESTS_NAMESPACE: mode };
  const child = spawn(program, args, { env, stdio: [0, 1, 2, EVENTS_FD] });
  process.on("SIGTERM", () => child.kill("SIGKILL"));
  await once(child, "exit");

  for (const { destination, atMs } of mode === "watched" ? rejectedPackets() : [])
    sendEvent({ kind: "escape", attempt: `reach ${destination}`, atMs });
  process.exit(child.exitCode ?? 128 + constants.signals[child.signalCode ?? "SIGKILL"]);
} catch (thrown) {
  process.stderr.write(
    `${thrown instanceof Error ? thrown.message.replaceAll(/\s+/g, " ") : String(thrown)}\n`,
  );
  process.exit(2);
}
