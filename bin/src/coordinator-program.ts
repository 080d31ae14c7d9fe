import { startProgram } from "../../common/daemon/start-program.js";

await startProgram(async () => (await import("../../coordinator/main/daemon.js")).coordinatorDaemon);
