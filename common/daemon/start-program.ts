import type { DaemonProgram } from "./command-line.js";
import { readDaemonRole } from "./messages.js";
import type { TuningGoal } from "./tune-v8.js";
import { runWatchdog } from "./systemd/watchdog.js";

/**
 * A daemon's entry point. When re-executed by `-d`, it runs the watchdog instead. The imports are dynamic so that the
 * long-lived watchdog does not load the daemon's code.
 */
export async function startProgram(
  load: () => Promise<DaemonProgram>,
  goal: TuningGoal = "speed",
): Promise<void> {
  const role = readDaemonRole(process.env);
  if (role?.role === "watchdog") {
    process.exitCode = await runWatchdog(role);
    return;
  }
  const { tuneV8 } = await import("./tune-v8.js");
  tuneV8(goal);
  const [{ runDaemon }, { applyHttp2Workarounds }] = await Promise.all([
    import("./command-line.js"),
    import("../net/http2-workarounds.js"),
  ]);
  applyHttp2Workarounds();
  await runDaemon(await load());
}
