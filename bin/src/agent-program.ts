import { startProgram } from "../../common/daemon/start-program.js";

await startProgram(async () => {
  const { agentDaemon } = await import("../../agent/daemon.js");
  const { AGENT_MODULES } = await import("./agent-modules.js");
  return agentDaemon(AGENT_MODULES);
}, "memory");
