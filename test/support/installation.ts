import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";

import { atEnd } from "./at-end.js";
import { startCoordinatorTier } from "./coordinator-tier.js";
import { runProgram } from "./program.js";
import type { RunningProgram } from "./program.js";
import { createTlsTier } from "./tls.js";

const DUCKCTL = fileURLToPath(new URL("../../bin/duckctl.js", import.meta.url));

/**
 * Starts one coordinator with TLS, and returns functions that start agents and duckctl. All are processes of the built
 * programs, and are killed when the test ends.
 * @param settings Extra keys for the `coordinator` section, in YAML flow style: `, http: off`.
 */
export async function startInstallation(t: TestContext, yaml: string, settings = "") {
  const tls = await createTlsTier();
  atEnd(t, () => tls.remove());
  const tier = await startCoordinatorTier(t, { size: 1, tls, yaml, coordinator: () => settings });
  const member = tier.of("c1");
  /** Resolves when the agent is connected. @param extra Extra keys for the `agent` section. */
  const startAgent = async (id: string, extra: object = {}): Promise<RunningProgram> => {
    const file = join(tier.folder, `${id}.yaml`);
    const base = { id, state_dir: id, coordinators: member.grpc, tls: await tls.issue("agent", id) };
    writeFileSync(file, JSON.stringify({ agent: { ...base, dns: false, http: false, ...extra } }));
    const agent = runProgram("duck-agent", ["-c", file]);
    atEnd(t, () => agent.kill());
    await agent.event(({ event }) => event === "stream.connected");
    return agent;
  };
  const startDuckctl = async (...args: readonly string[]) => {
    const { ca, cert, key } = await tls.issue("client", "operator");
    const env = { DUCK_SERVER: member.grpc, DUCK_CACERT: ca, DUCK_CERT: cert, DUCK_KEY: key };
    const child = spawn(process.execPath, [DUCKCTL, ...args], { env });
    atEnd(t, () => child.kill("SIGKILL"));
    return child;
  };
  return { tls, tier, member, coordinator: member.program(), startAgent, startDuckctl };
}
