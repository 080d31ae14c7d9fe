import { createHash } from "node:crypto";

import type { JsonObject, JsonValue } from "../../common/config/model.js";
import { TYPES, anyOf, formatForPeople } from "../../common/model/envoy-resources.js";
import type { EnvoyResources, Kind } from "../../common/model/envoy-resources.js";

/** One of the files that an Envoy reads. */
export type Part = {
  readonly path: string;
  readonly text: string;
  /** Envoy shows it as the `version_text` of what it took from the file; empty: it reads this one at its start only. */
  readonly version: string;
};

/** Where the parts are, beside the file that Envoy is started with. */
export function folderOf(path: string): string {
  return `${path}.d`;
}

/**
 * A rendering as the files that an Envoy reads by itself: `path`, which it is started with, names two lists, and these name
 * the rest. In steps: what is named has to be there before what names it. Each cluster's nodes stand in a file of their own, so that a node's change replaces one
 * small file, and Envoy keeps the cluster with its connections. Pure.
 */
export function partsOf(
  text: string,
  { path, balancer }: { path: string; balancer: string },
): readonly (readonly Part[])[] {
  const placeOf = (file: string): string => `${folderOf(path)}/${file}.json`;
  const sourceOf = (file: string): JsonObject => ({
    path_config_source: { path: placeOf(file) },
    resource_api_version: "V3",
  });
  // What was rendered says "from whoever told you this", which is a file here.
  const resources = JSON.parse(text, (_key, value: JsonValue): JsonValue => {
    if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
    const { name, route_config_name: route, ...rest } = value as JsonObject;
    if ("eds_cluster_config" in rest)
      return { ...value, eds_cluster_config: { eds_config: sourceOf(fileOf("endpoints", name)) } };
    if ("sds_config" in rest) return { ...value, sds_config: sourceOf(fileOf("secrets", name)) };
    return route === undefined ? value : { ...value, config_source: sourceOf(fileOf("routes", route)) };
  }) as EnvoyResources;

  const partOf = (kind: Kind, file: string, list: readonly JsonObject[]): Part => {
    const typed = list.map((each) => anyOf(TYPES[kind], each));
    const version = createHash("sha256").update(JSON.stringify(typed)).digest("hex").slice(0, 16);
    return {
      path: placeOf(file),
      text: formatForPeople({ version_info: version, resources: typed }),
      version,
    };
  };
  const { clusters, endpoints, listeners, routes, secrets, admin } = resources;
  const start = {
    node: { id: balancer, cluster: balancer },
    ...(admin === undefined ? {} : { admin: { address: admin } }),
    dynamic_resources: { cds_config: sourceOf("clusters"), lds_config: sourceOf("listeners") },
  };
  return [
    [
      ...endpoints.map((each) => partOf("endpoints", fileOf("endpoints", each["cluster_name"]), [each])),
      ...routes.map((each) => partOf("routes", fileOf("routes", each["name"]), [each])),
      ...secrets.map((each) => partOf("secrets", fileOf("secrets", each["name"]), [each])),
    ],
    [partOf("clusters", "clusters", clusters)],
    [partOf("listeners", "listeners", listeners)],
    [{ path, text: formatForPeople(start), version: "" }],
  ];
}

/** File names have at most 255 bytes, including ".json" and the additions of `stageFile`. */
const FILE_LENGTH_MAX = 233;

function fileOf(kind: "endpoints" | "routes" | "secrets", name: JsonValue | undefined): string {
  const file = `${kind}-${encodeURIComponent(typeof name === "string" ? name : "")}`;
  if (file.length <= FILE_LENGTH_MAX) return file;
  return `${kind}-@${createHash("sha256").update(file).digest("hex")}`;
}

/** Whether a file in the folder of the parts is of a resource, which may be gone. */
export function isOfResource(file: string): boolean {
  return /^(endpoints|routes|secrets)-.*\.json$/.test(file);
}

/** A rendering with the nodes of another one, for the clusters that both have. Pure. */
export function withNodes(good: string, wanted: string): string {
  const [old, next] = [good, wanted].map((text) => JSON.parse(text) as EnvoyResources) as [
    EnvoyResources,
    EnvoyResources,
  ];
  const endpoints = new Map(next.endpoints.map((each) => [each["cluster_name"], each]));
  const assignments = new Map(next.clusters.map((each) => [each["name"], each["load_assignment"]]));
  return formatForPeople({
    ...old,
    clusters: old.clusters.map((each) => {
      // Nodes with names stand in their cluster.
      const assignment = assignments.get(each["name"]);
      return assignment === undefined || each["load_assignment"] === undefined
        ? each
        : { ...each, load_assignment: assignment };
    }),
    endpoints: old.endpoints.map((each) => endpoints.get(each["cluster_name"]) ?? each),
  });
}
