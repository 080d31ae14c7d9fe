import { startProgram } from "../../common/daemon/start-program.js";

await startProgram(async () => (await import("./coordinator-daemon.js")).COORDINATOR_DAEMON);
