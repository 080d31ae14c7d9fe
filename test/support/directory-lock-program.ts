/** Locks a directory, prints "locked" and runs until it is killed. Argument: DIRECTORY */
import { lockDirectory } from "../../coordinator/log/storage/directory-lock.js";

await lockDirectory(process.argv[2] ?? "");
process.stdout.write("locked\n");
setInterval(() => undefined, 1_000);
