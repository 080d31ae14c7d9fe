/** Runs a command and prints how it ended. Argument: the request as JSON. */
import { runCommand } from "../../common/process/run-command.js";
import type { CommandRequest } from "../../common/process/run-command.js";

const { kind } = await runCommand(JSON.parse(process.argv[2] ?? "") as CommandRequest);
process.stdout.write(`${kind}\n`);
