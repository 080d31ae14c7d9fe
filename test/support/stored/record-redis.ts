import { execFileSync, spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { projectVolume } from "../projected-volume.js";
import type { Recorder } from "./recorder.js";

const PROJECTED_LEVEL = 21;
const OBSERVED_LEVEL = 20;
/** Observes the same servers, with a shorter `down_after`. */
const OBSERVED = `  trial: { type: redis, failover: observe, failover_policy: { down_after: 1s }, nodes: [127.0.0.1:6401, 127.0.0.1:6402], health_checks: [{ type: info }] }\n`;

const KUBERNETES_LEVEL = 21;
/** The missing token stores a condition, without any request. */
const KUBERNETES = `, kubernetes: { server: "https://kubernetes.test", token_file: missing, stateful_set: c }`;

const CONFIRMED_LEVEL = 22;
const CONFIRMED = ", failover_policy: { wait_replicas: 1, wait_aof: true }";

const yamlOf = (level: number): string => `clusters:
  cache: { type: redis, failover: auto${level >= CONFIRMED_LEVEL ? CONFIRMED : ""}, nodes: [127.0.0.1:6401, 127.0.0.1:6402], health_checks: [{ type: info }] }
${level >= OBSERVED_LEVEL ? OBSERVED : ""}coordinator: { id: c1, data_dir: coordinator${level >= KUBERNETES_LEVEL ? KUBERNETES : ""} }
agent: { id: a1, state_dir: agent }
`;

/** Records a backup and an agent's state after a failover from port 6401 to 6402 and the former primary's return. */
export async function recordRedisFailover(recorder: Recorder, level: number): Promise<void> {
  const redis = (port: string, ...more: readonly string[]): ChildProcess => {
    const dir = join(recorder.folder, port);
    mkdirSync(dir, { recursive: true });
    const settings = ["--port", port, "--dir", dir, "--appendonly", "yes", "--repl-diskless-sync-delay", "0"];
    return spawn("redis-server", [...settings, ...more], { stdio: "ignore" });
  };
  const primary = redis("6401");
  const replica = redis("6402", "--replicaof", "127.0.0.1", "6401");
  if (level >= PROJECTED_LEVEL) projectVolume(recorder.folder, { "clusterduck.yaml": yamlOf(level) });
  else recorder.write("clusterduck.yaml", yamlOf(level));
  await recorder.start("duck-coordinator");
  await recorder.start("duck-agent");
  // Versions report their progress differently, so each step gets ample time. The tests verify the result.
  await delay(10_000);
  if (level >= OBSERVED_LEVEL) {
    primary.kill("SIGSTOP");
    await delay(3_000);
    primary.kill("SIGCONT");
  }
  execFileSync("redis-cli", ["-p", "6401", "set", "key", "value"]);
  await delay(2_000);
  primary.kill("SIGKILL");
  await delay(6_000);
  const returned = redis("6401");
  await delay(10_000);

  await recorder.run("duckctl", "snapshot", "save", "backup.snap");
  recorder.keep("backup.snap");
  recorder.keep("agent");
  await recorder.stop();
  for (const server of [replica, returned]) server.kill("SIGKILL");
}
