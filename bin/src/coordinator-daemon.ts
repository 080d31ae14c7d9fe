import type { DaemonProgram } from "../../common/daemon/command-line.js";
import { coordinatorDaemon } from "../../coordinator/main/daemon.js";

export const COORDINATOR_DAEMON: DaemonProgram = coordinatorDaemon({
  coordinator: async () => (await import("./coordinator-modules.js")).COORDINATOR_MODULES,
  agent: async () => (await import("./agent-modules.js")).AGENT_MODULES,
});
