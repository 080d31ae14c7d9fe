import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd, temporaryFolder } from "./at-end.js";
import { freePort } from "./free-port.js";
import { needProgram } from "./needs.js";
import type { RedisProgram } from "./redis-server.js";

export type RealSentinel = { readonly port: number; readonly file: string; kill(): Promise<void> };

/** Starts a Sentinel with these directives, and does not wait for it. */
export async function startRealSentinel(
  t: TestContext,
  directives: readonly string[],
  { program = "redis-server", isTls = false }: { program?: RedisProgram; isTls?: boolean } = {},
): Promise<RealSentinel> {
  const folder = await temporaryFolder(t);
  const port = await freePort();
  const file = join(folder, "sentinel.conf");
  const ports = isTls ? ["port 0", `tls-port ${port}`] : [`port ${port}`];
  writeFileSync(file, [...ports, "bind 127.0.0.1", `dir ${folder}`, ...directives, ""].join("\n"));
  const child = spawn(needProgram(program), [file, "--sentinel"], { stdio: "ignore" });
  const exited = once(child, "exit");
  const kill = async (): Promise<void> => {
    child.kill("SIGKILL");
    await exited;
  };
  atEnd(t, kill);
  return { port, file, kill };
}
