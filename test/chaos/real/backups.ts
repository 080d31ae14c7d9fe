/** Reads the backups of diverged data as the manual tells an operator to: by starting a server on each file. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { basename, dirname, join } from "node:path";

import { until } from "../../support/until.js";
import type { Setup } from "../schedule.js";
import { RealClient } from "./client.js";

/** The writes in every backup below a folder. @throws Error if a server cannot load one. */
export async function readBackups(
  folder: string,
  { server }: Setup,
): Promise<readonly (readonly number[])[]> {
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) =>
    /redis-backups\/.*\.rdb$/.test(name),
  );
  const backups: (readonly number[])[] = [];
  for (const name of files) {
    const [file, path] = [join(folder, name), join(folder, "backup.sock")];
    const args = [
      "--port",
      "0",
      "--unixsocket",
      path,
      "--save",
      "",
      "--dir",
      dirname(file),
      "--dbfilename",
      basename(file),
    ];
    const child = spawn(`${server}-server`, args, { stdio: "ignore" });
    const exited = once(child, "exit");
    const client = new RealClient({ path, addsKeys: false, hostAt: () => null });
    try {
      backups.push(
        await until(() => client.list(0).catch(() => null), `${server} loads the backup ${name}`, 20_000),
      );
    } finally {
      client.close();
      child.kill("SIGKILL");
      await exited;
    }
  }
  return backups;
}
