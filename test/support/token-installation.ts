/** Coordinators and agents that start from mounted secret files alone, as pods do. */
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { atEnd } from "./at-end.js";
import { temporaryFolder } from "./coordinator-program.js";
import { runDuckctl } from "./duckctl.js";
import { runProgram } from "./program.js";
import type { RunningProgram } from "./program.js";
import { mountSecret } from "./secret-volume.js";

export const COORDINATOR_SECRETS = {
  tls: { ca: "trust/ca.crt" },
  ca_key: "trust/ca.key",
  agent_token_file: "trust/agent-token",
  admin_token_file: "trust/admin-token",
  metrics_token_file: "trust/metrics-token",
};

/** @param server The gRPC address that `duckctl` connects to, with the admin token. */
export async function tokenInstallation(t: TestContext, server: string) {
  const folder = temporaryFolder(t);
  const [created, trust] = [join(folder, "created"), join(folder, "trust")];
  await runDuckctl(["secrets", "init", "--dir", created]);
  const files = Object.fromEntries(
    readdirSync(created).map((name) => [name, readFileSync(join(created, name), "utf8")]),
  );
  mountSecret(trust, files);
  const secret = (name: string): string => readFileSync(join(trust, name), "utf8");
  const programs: RunningProgram[] = [];
  return {
    folder,
    secret,
    updateSecret: (changes: Readonly<Record<string, string>>) =>
      mountSecret(trust, Object.assign(files, changes)),
    logs: () => JSON.stringify(programs.map(({ events, text }) => [events, text()])),
    run: (name: "duck-agent" | "duck-coordinator", config: object, ...args: readonly string[]) => {
      const file = join(folder, `${programs.length}.yaml`);
      writeFileSync(file, JSON.stringify(config));
      const program = runProgram(name, [...args, "-c", file]);
      atEnd(t, () => program.kill());
      programs.push(program);
      return { ...program, file };
    },
    duckctl: (...args: readonly string[]) =>
      runDuckctl(args, {
        env: { DUCK_SERVER: server, DUCK_CACERT: join(trust, "ca.crt"), DUCK_TOKEN: secret("admin-token") },
      }),
  };
}
