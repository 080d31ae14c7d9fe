import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

/**
 * Source of a server that listens on $PORT and records every SIGTERM in the file `log`. After SIGTERM it saves for 300 ms, or
 * until the file `finish` exists, whichever is later. While the file `wait` exists, it does not listen. $STOP_SIGNAL
 * replaces SIGTERM.
 */
export const SAVING_SERVER = `
const { appendFileSync, existsSync, writeFileSync } = require("node:fs");
const when = (isDue, act) => (isDue() ? act() : setTimeout(when, 20, isDue, act));
const save = () => {
  process.stdout.write("saving\\n", (error) => {
    appendFileSync("log", error ? "broken pipe\\n" : "saved\\n");
    process.exit();
  });
};
process.on(process.env.STOP_SIGNAL ?? "SIGTERM", (signal) => {
  appendFileSync("log", signal + "\\n");
  setTimeout(when, 300, () => existsSync("finish"), save);
});
writeFileSync("pid", String(process.pid));
when(() => !existsSync("wait"), () => require("node:net").createServer().listen(+process.env.PORT, "127.0.0.1"));
`;

export function logOf(folder: string): string {
  const path = join(folder, "log");
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}
