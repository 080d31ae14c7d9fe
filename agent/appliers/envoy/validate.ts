import { randomUUID } from "node:crypto";
import { readFile, unlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";

import type { JsonObject } from "../../../common/config/json.js";
import type { EnvoyResources } from "../../../common/model/envoy-resources.js";
import { runCommand } from "../../../common/process/run-command.js";
import { invalid, type Validation } from "../file/driver.js";
import { interruptedValidation } from "../file/user-command.js";

const OUTPUT_BYTES = 16_384;

/**
 * Validates a rendering with `envoy --mode validate`, if Envoy is installed on this host. Endpoints are generated from
 * typed values, so a change of endpoints alone skips validation.
 * @param installedPath The rendering in use. After a restart, a broken certificate must not block its endpoints.
 */
export function createEnvoyValidator(
  program: string,
  timeoutMs: number,
  installedPath?: string,
): (path: string, signal: AbortSignal) => Promise<Validation> {
  let lastValidText = "";
  return async (path, signal) => {
    const text = await readWithoutEndpoints(path);
    if (installedPath !== undefined)
      lastValidText ||= await readWithoutEndpoints(installedPath).catch(() => "");
    if (text === lastValidText) return { kind: "valid", warnings: [] };
    // Envoy chooses the parser by the file extension. An update and the certificate watch may validate concurrently.
    const file = join(dirname(path), `.validate-${randomUUID()}.json`);
    await writeFile(file, text, { mode: 0o600 });
    const validation = await runValidation(program, file, timeoutMs, signal).finally(() => unlink(file));
    if (validation.kind === "valid") lastValidText = text;
    return validation;
  };
}

async function readWithoutEndpoints(path: string): Promise<string> {
  const resources = JSON.parse(await readFile(path, "utf8")) as EnvoyResources;
  return JSON.stringify(staticConfig({ ...resources, endpoints: [] }));
}

async function runValidation(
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
    default:
      return interruptedValidation(`${program} --mode validate`, outcome, timeoutMs);
  }
}

/** Converts xDS resources to one static configuration, because Envoy's validation does not read referenced files. */
export function staticConfig(resources: EnvoyResources): JsonObject {
  const indexBy = (list: readonly JsonObject[], key: string) =>
    new Map(list.map((each) => [each[key], each] as const));
  const endpoints = indexBy(resources.endpoints, "cluster_name");
  const routes = indexBy(resources.routes, "name");
  const clusters = resources.clusters.map(({ eds_cluster_config: eds, ...cluster }) => {
    const { name = "" } = cluster;
    if (eds === undefined) return cluster;
    return { ...cluster, type: "STATIC", load_assignment: endpoints.get(name) ?? { cluster_name: name } };
  });
  // API listeners are for proxyless gRPC clients, not for Envoy.
  const listeners = resources.listeners.filter((each) => !("api_listener" in each));
  const text = JSON.stringify({ clusters, listeners }, (key, value: JsonObject) => {
    // Without `sds_config`, the name refers to a static secret.
    if (key === "sds_config") return undefined;
    const rds = (value as JsonObject | null)?.["rds"] as JsonObject | undefined;
    if (rds === undefined) return value;
    const { rds: _, ...manager } = value;
    return { ...manager, route_config: routes.get(rds["route_config_name"] ?? "") };
  });
  return { static_resources: { ...(JSON.parse(text) as JsonObject), secrets: resources.secrets } };
}
