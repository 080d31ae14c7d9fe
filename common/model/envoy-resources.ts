import type { JsonObject, JsonValue } from "../config/model.js";

/** In the order in which an Envoy has to get them: what is referred to comes before what refers to it. */
export const KINDS = ["clusters", "endpoints", "listeners", "routes", "secrets"] as const;
export type Kind = (typeof KINDS)[number];

/** As Envoy's protocol names the kinds. */
export const TYPES: Readonly<Record<Kind, string>> = {
  clusters: "envoy.config.cluster.v3.Cluster",
  endpoints: "envoy.config.endpoint.v3.ClusterLoadAssignment",
  listeners: "envoy.config.listener.v3.Listener",
  routes: "envoy.config.route.v3.RouteConfiguration",
  secrets: "envoy.extensions.transport_sockets.tls.v3.Secret",
};

/**
 * What an Envoy is given, by type, each in Envoy's canonical JSON and sorted by name. Endpoints are named after their
 * cluster, routes after the cluster that they lead to, and secrets after their file.
 */
export type EnvoyResources = Readonly<Record<Kind, readonly JsonObject[]>> & {
  /** Where an Envoy with files is to answer people: an `Address`. */
  readonly admin?: JsonObject;
};

export const TYPE_PREFIX = "type.googleapis.com/";

/** A `google.protobuf.Any`, in a place that takes extensions. */
export function anyOf(type: string, fields: JsonObject): JsonObject {
  return { "@type": `${TYPE_PREFIX}${type}`, ...fields };
}

/** Wide enough for one endpoint. */
const LINE_LENGTH = 200;

/** JSON for people: what fits on a line stands on one, so that a node is a line of a diff. */
export function formatForPeople(value: JsonObject): string {
  return `${format(value, "")}\n`;
}

/** Of ten thousand endpoints most are the objects of the last time. */
const written = new WeakMap<object, { readonly indent: string; readonly text: string }>();

function formatItem(value: JsonValue, indent: string): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const before = written.get(value);
  if (before?.indent === indent) return before.text;
  const text = format(value, indent);
  written.set(value, { indent, text });
  return text;
}

function format(value: JsonValue, indent: string): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const inner = `${indent}  `;
  const isArray = Array.isArray(value);
  const parts = isArray
    ? (value as readonly JsonValue[]).map((each) => formatItem(each, inner))
    : Object.entries(value).map(([key, each]) => `${JSON.stringify(key)}: ${format(each, inner)}`);
  const [open, close] = isArray ? "[]" : "{}";
  const length = parts.reduce((sum, part) => sum + part.length + 2, indent.length + 2);
  if (length <= LINE_LENGTH && !parts.some((part) => part.includes("\n")))
    return `${open}${parts.join(", ")}${close}`;
  return `${open}\n${parts.map((part) => inner + part).join(",\n")}\n${indent}${close}`;
}

/** The static cluster through which a bootstrap file reaches the coordinators. Envoy ignores xDS clusters of that name. */
export const COORDINATORS_CLUSTER = "clusterduck";
