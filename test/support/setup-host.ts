/** Hosts for `duck-coordinator init` and `join`, with the built programs. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { atEnd, temporaryFolder } from "./at-end.js";
import { runDuckctl, succeed } from "./duckctl.js";
import type { CliResult } from "./duckctl.js";
import { freePorts } from "./free-port.js";
import { RUN_VARIABLE, endProcessesOf, markOf } from "./processes.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** A host with its own directory, ports and processes. */
export async function newHost(t: TestContext) {
  const parent = await temporaryFolder(t);
  const dir = join(parent, "a host");
  const [port = 0, raftPort = 0] = await freePorts(2);
  const powerOff = (): Promise<void> => endProcessesOf(markOf(parent));
  atEnd(t, powerOff);
  const run = (program: string, ...args: readonly string[]): Promise<CliResult> =>
    new Promise((resolve) => {
      const env = { ...process.env, [RUN_VARIABLE]: markOf(parent) };
      execFile(process.execPath, [join(ROOT, "bin", `${program}.js`), ...args], { env }, (error, out, err) =>
        resolve({ code: Number(error?.code ?? 0), out, err }),
      );
    });
  const locationFlags = ["--dir", dir, "--port", `${port}`, "--raft-port", `${raftPort}`, "--http-port", "0"];
  const grpc = `127.0.0.1:${port}`;
  return {
    dir,
    file: join(dir, "clusterduck.yaml"),
    port,
    grpc,
    raft: `127.0.0.1:${raftPort}`,
    run,
    powerOff,
    init: (...args: readonly string[]) =>
      run("duck-coordinator", "init", "--host", "127.0.0.1", ...locationFlags, ...args),
    join: (address: string, token: string, ...args: readonly string[]) =>
      run("duck-coordinator", "join", address, "--token", token, ...locationFlags, ...args),
    duckctl: (...args: readonly string[]) =>
      succeed({ duckctl: (...words) => runDuckctl(words, { env: { DUCK_SERVER: grpc } }) }, ...args),
  };
}

export function tokensIn({ out }: CliResult): readonly string[] {
  return [...out.matchAll(/^duck-coordinator join \S+ --token (\S+)$/gm)].map(([, token = ""]) => token);
}
