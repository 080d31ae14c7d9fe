import { createHash, randomUUID } from "node:crypto";
import { basename } from "node:path";

import type { JsonObject, JsonValue } from "../../../common/config/json.js";
import {
  XDS_TYPES,
  packAny,
  formatEnvoyJson,
  withSecretNonce,
} from "../../../common/model/envoy-resources.js";
import type { EnvoyResources, XdsKind } from "../../../common/model/envoy-resources.js";

export type XdsFile = {
  readonly path: string;
  readonly text: string;
  /** Envoy's `version_text` for the loaded file. Empty for the bootstrap file, which is read only once. */
  readonly version: string;
};

/** The directory of the resource files, next to the bootstrap file `path`. */
export function xdsFolderOf(path: string): string {
  return `${path}.d`;
}

/**
 * Splits a rendering into the files of file-based xDS. The bootstrap file `path` references the CDS and LDS files,
 * which reference the rest. Each cluster has its own EDS file, so a node change replaces one small file and Envoy keeps
 * the cluster's connections. Pure.
 * @param currentClusters The text of the CDS file that Envoy has, if any.
 * @returns Groups in write order: a file must exist before it is referenced.
 */
export function toXdsFiles(
  text: string,
  { path, balancer }: { path: string; balancer: string },
  currentClusters: string | null = null,
): readonly (readonly XdsFile[])[] {
  const pathOf = (file: string): string => `${xdsFolderOf(path)}/${file}.json`;
  const sourceOf = (file: string): JsonObject => ({
    path_config_source: { path: pathOf(file) },
    resource_api_version: "V3",
  });
  // The rendering refers to the xDS server as its config source. Replace each such source with a file.
  const resources = JSON.parse(text, (_key, value: JsonValue): JsonValue => {
    if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
    const { name, route_config_name: route, ...rest } = value as JsonObject;
    if ("eds_cluster_config" in rest)
      return { ...value, eds_cluster_config: { eds_config: sourceOf(fileNameOf("endpoints", name)) } };
    if ("sds_config" in rest) return { ...value, sds_config: sourceOf(fileNameOf("secrets", name)) };
    return route === undefined ? value : { ...value, config_source: sourceOf(fileNameOf("routes", route)) };
  }) as EnvoyResources;

  const toFile = (kind: XdsKind, file: string, list: readonly JsonObject[]): XdsFile => {
    const typed = list.map((each) => packAny(XDS_TYPES[kind], each));
    const version = createHash("sha256").update(JSON.stringify(typed)).digest("hex").slice(0, 16);
    return {
      path: pathOf(file),
      text: formatEnvoyJson({ version_info: version, resources: typed }),
      version,
    };
  };
  const { clusters, endpoints, listeners, routes, secrets, admin } = resources;
  const bootstrap = {
    node: { id: balancer, cluster: balancer },
    ...(admin === undefined ? {} : { admin: { address: admin } }),
    dynamic_resources: { cds_config: sourceOf("clusters"), lds_config: sourceOf("listeners") },
  };
  // A route to a missing cluster returns 503. So routes follow a new cluster, but precede the removal of one.
  const routeFiles = routes.map((each) => toFile("routes", fileNameOf("routes", each["name"]), [each]));
  const clusterFiles = [toFile("clusters", "clusters", clusters)];
  const isAddingCluster = clusters.some(
    ({ name }) => currentClusters?.includes(`"name": ${JSON.stringify(name)}`) !== true,
  );
  return [
    [
      ...endpoints.map((each) => toFile("endpoints", fileNameOf("endpoints", each["cluster_name"]), [each])),
      ...secrets.map((each) => toFile("secrets", fileNameOf("secrets", each["name"]), [each])),
    ],
    ...(isAddingCluster ? [clusterFiles, routeFiles] : [routeFiles, clusterFiles]),
    [toFile("listeners", "listeners", listeners)],
    [{ path, text: formatEnvoyJson(bootstrap), version: "" }],
  ];
}

/** Variants of the SDS files among `files` that make Envoy read the certificates again. */
export function refreshedSecrets(files: readonly XdsFile[]): readonly XdsFile[] {
  return files
    .filter(({ path, version }) => version !== "" && basename(path).startsWith("secrets-"))
    .map(({ path, text }) => {
      const version = randomUUID();
      const resources = (JSON.parse(text) as { resources: JsonObject[] }).resources.map((each) =>
        withSecretNonce(each, version),
      );
      return { path, version, text: formatEnvoyJson({ version_info: version, resources }) };
    });
}

/** Whether a bootstrap file has only what `toXdsFiles` writes. */
export function isGeneratedBootstrap(text: string, path: string): boolean {
  try {
    const keys = Object.keys(JSON.parse(text) as JsonObject).filter((key) => key !== "admin");
    return (
      keys.join() === "node,dynamic_resources" &&
      text.includes(JSON.stringify(`${xdsFolderOf(path)}/clusters.json`))
    );
  } catch {
    return false;
  }
}

/** File names have at most 255 bytes, including ".json" and the affixes of the temporary file in `stageFile`. */
const FILE_LENGTH_MAX = 233;

function fileNameOf(kind: "endpoints" | "routes" | "secrets", name: JsonValue | undefined): string {
  const file = `${kind}-${encodeURIComponent(typeof name === "string" ? name : "")}`;
  if (file.length <= FILE_LENGTH_MAX) return file;
  return `${kind}-@${createHash("sha256").update(file).digest("hex")}`;
}

/** Whether a file name belongs to a single EDS, RDS or SDS resource. */
export function isResourceFile(file: string): boolean {
  return /^(endpoints|routes|secrets)-.*\.json$/.test(file);
}

/** Returns the rendering `good` with the endpoints of `wanted`, for the clusters that both contain. Pure. */
export function withEndpoints(lastGood: string, wanted: string): string {
  const [old, next] = [lastGood, wanted].map((text) => JSON.parse(text) as EnvoyResources) as [
    EnvoyResources,
    EnvoyResources,
  ];
  const panicking = new Set(old.clusters.filter(hasPanicMode).map(({ name }) => name));
  const fit = (assignment: JsonObject): JsonObject =>
    panicking.has(assignment["cluster_name"]) ? onlyHealthy(assignment) : assignment;
  const endpoints = new Map(next.endpoints.map((each) => [each["cluster_name"], fit(each)]));
  const assignments = new Map(next.clusters.map((each) => [each["name"], each["load_assignment"]]));
  return formatEnvoyJson({
    ...old,
    clusters: old.clusters.map((each) => {
      // A cluster with DNS names has its endpoints inline instead of in EDS.
      const assignment = assignments.get(each["name"]);
      return assignment === undefined || each["load_assignment"] === undefined
        ? each
        : { ...each, load_assignment: fit(assignment as JsonObject) };
    }),
    endpoints: old.endpoints.map((each) => endpoints.get(each["cluster_name"]) ?? each),
  });
}

function hasPanicMode(cluster: JsonObject): boolean {
  const config = cluster["common_lb_config"] as { healthy_panic_threshold?: { value: number } } | undefined;
  return (config?.healthy_panic_threshold?.value ?? 0) > 0;
}

/** Envoy's panic mode uses every listed endpoint, and settings without it list the nodes out of rotation too. */
function onlyHealthy(assignment: JsonObject): JsonObject {
  const endpoints = (assignment["endpoints"] as readonly JsonObject[]).map((group) => ({
    ...group,
    lb_endpoints: (group["lb_endpoints"] as readonly JsonObject[]).filter(
      (each) => each["health_status"] === "HEALTHY",
    ),
  }));
  return { ...assignment, endpoints };
}
