import { readFile, unlink, writeFile } from "node:fs/promises";

import type { JsonObject } from "../../common/config/model.js";
import type { EnvoyResources } from "../../common/model/envoy-resources.js";
import { runCommand } from "../../common/process/run-command.js";
import type { Validation } from "../file/driver.js";
import { timedOut } from "../file/user-command.js";

const OUTPUT_BYTES = 16_384;

/**
 * Lets Envoy's own program judge a rendering, where it is on this host. Nodes are typed values of ours: as long as nothing else
 * changes, what has passed need not wait for the program again.
 */
export function createCheck(
  program: string,
  timeoutMs: number,
): (path: string, signal: AbortSignal) => Promise<Validation> {
  let passed = "";
  return async (path, signal) => {
    const resources = JSON.parse(await readFile(path, "utf8")) as EnvoyResources;
    const text = JSON.stringify(staticConfig({ ...resources, endpoints: [] }));
    if (text === passed) return { kind: "valid", warnings: [] };
    // Envoy goes by the end of a file's name.
    const file = `${path}.json`;
    await writeFile(file, text, { mode: 0o600 });
    const validation = await judge(program, file, timeoutMs, signal).finally(() => unlink(file));
    if (validation.kind === "valid") passed = text;
    return validation;
  };
}

async function judge(
  program: string,
  file: string,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<Validation> {
  const outcome = await runCommand({
    file: program,
    args: ["--mode", "validate", "-c", file, "--log-level", "error"],
    env: { PATH: process.env["PATH"] ?? "", HOME: process.env["HOME"] ?? "" },
    timeoutMs,
    outputBytes: OUTPUT_BYTES,
    signal,
  });
  const invalid = (problem: string): Validation => ({ kind: "invalid", problem });
  switch (outcome.kind) {
    case "exited": {
      if (outcome.code === 0) return { kind: "valid", warnings: [] };
      const reason = /error initializing configuration '[^']*': (.*)/.exec(outcome.output)?.[1];
      return invalid(`Envoy rejected the configuration: ${reason ?? outcome.output.trim().slice(-500)}`);
    }
    case "notStarted": {
      const warning = `The configuration was not validated because "${program}" cannot be run on this host; set "program" to the path of Envoy`;
      return { kind: "valid", warnings: [warning] };
    }
    case "timedOut":
      return invalid(`"${program} --mode validate" ${timedOut(timeoutMs, "validate_timeout")}`);
    case "killed":
      return invalid(`"${program} --mode validate" was killed by ${outcome.signal}`);
    case "aborted":
      return invalid("Validation was cancelled");
  }
}

/** Everything in one file, which Envoy can judge as a whole: it does not look into files that others name. */
export function staticConfig(resources: EnvoyResources): JsonObject {
  const named = (list: readonly JsonObject[], key: string) =>
    new Map(list.map((each) => [each[key], each] as const));
  const endpoints = named(resources.endpoints, "cluster_name");
  const routes = named(resources.routes, "name");
  const clusters = resources.clusters.map(({ eds_cluster_config: eds, ...cluster }) => {
    const { name = "" } = cluster;
    if (eds === undefined) return cluster;
    return { ...cluster, type: "STATIC", load_assignment: endpoints.get(name) ?? { cluster_name: name } };
  });
  // Those for gRPC's own clients are nothing to an Envoy.
  const listeners = resources.listeners.filter((each) => !("api_listener" in each));
  const text = JSON.stringify({ clusters, listeners }, (key, value: JsonObject) => {
    // Without it a secret is one of the file's own.
    if (key === "sds_config") return undefined;
    const rds = (value as JsonObject | null)?.["rds"] as JsonObject | undefined;
    if (rds === undefined) return value;
    const { rds: _, ...manager } = value;
    return { ...manager, route_config: routes.get(rds["route_config_name"] ?? "") };
  });
  return { static_resources: { ...(JSON.parse(text) as JsonObject), secrets: resources.secrets } };
}
