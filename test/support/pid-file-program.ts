/**
 * Claims a pid file at the first input, prints "won" or the error code, and runs until the input ends.
 * Arguments: FILE [PID]
 */
import { claimPidFile } from "../../common/daemon/pid-file.js";

const [path = "", pid = process.pid] = process.argv.slice(2);
process.stdin.once("data", () => {
  try {
    claimPidFile(path, "x", Number(pid));
    process.stdout.write("won");
  } catch (thrown) {
    process.stdout.write(String((thrown as { code?: string }).code));
  }
});
process.stdout.write("ready ");
