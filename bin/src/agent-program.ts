import { startProgram } from "../../common/daemon/start-program.js";

await startProgram(async () => (await import("../../agent/daemon.js")).agentDaemon, "memory");
