import { DEFAULT_CONFIG_PATH } from "../../common/config/defaults.js";
import type { DaemonCommands } from "../../common/daemon/command-line.js";
import { canUseSystemd, runWithSystemd } from "../../common/daemon/systemd/run-with-systemd.js";

/** Starts the agent, or reloads a running one. The systemd unit reads only the default file. */
export async function startAgent(
  file: string,
  launch: DaemonCommands["launch"],
): Promise<"service" | "daemon"> {
  const isService = canUseSystemd() && file === DEFAULT_CONFIG_PATH;
  await (isService ? runWithSystemd("duck-agent") : launch(file));
  return isService ? "service" : "daemon";
}
