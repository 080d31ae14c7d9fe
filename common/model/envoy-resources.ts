import type { JsonObject, JsonValue } from "../config/json.js";

/** The kinds of xDS resource, in the order in which Envoy must receive them. */
export const XDS_KINDS = ["clusters", "endpoints", "listeners", "routes", "secrets"] as const;
export type XdsKind = (typeof XDS_KINDS)[number];

/** The xDS type name of each kind. */
export const XDS_TYPES: Readonly<Record<XdsKind, string>> = {
  clusters: "envoy.config.cluster.v3.Cluster",
  endpoints: "envoy.config.endpoint.v3.ClusterLoadAssignment",
  listeners: "envoy.config.listener.v3.Listener",
  routes: "envoy.config.route.v3.RouteConfiguration",
  secrets: "envoy.extensions.transport_sockets.tls.v3.Secret",
};

/**
 * Envoy's resources by kind, in canonical JSON and sorted by name. Endpoints and routes are named after their cluster,
 * and secrets after their file.
 */
export type EnvoyResources = Readonly<Record<XdsKind, readonly JsonObject[]>> & {
  /** The admin interface's `Address`, for an Envoy that is configured with files. */
  readonly admin?: JsonObject;
};

export const TYPE_URL_PREFIX = "type.googleapis.com/";

/** Builds a `google.protobuf.Any`, as Envoy's extension points require. */
export function packAny(type: string, fields: JsonObject): JsonObject {
  return { "@type": `${TYPE_URL_PREFIX}${type}`, ...fields };
}

/** Wide enough for one endpoint. */
const LINE_LENGTH = 200;

/** Pretty-prints JSON, keeping each value that fits on one line, so that a node is one line in a diff. */
export function formatEnvoyJson(value: JsonObject): string {
  return `${format(value, "")}\n`;
}

/** Most endpoint objects are unchanged between renders, so their text is cached. */
const formatCache = new WeakMap<object, { readonly indent: string; readonly text: string }>();

function formatItem(value: JsonValue, indent: string): string {
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  const cached = formatCache.get(value);
  if (cached?.indent === indent) return cached.text;
  const text = format(value, indent);
  formatCache.set(value, { indent, text });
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

/**
 * Makes Envoy read the files of an SDS secret again. It acknowledges a secret that equals the last one without reading
 * them, even if it rejected that one. So this sets a new password, which has no effect on an unencrypted key.
 */
export function withSecretNonce(secret: JsonObject, nonce: string): JsonObject {
  const certificate = secret["tls_certificate"] as JsonObject;
  return { ...secret, tls_certificate: { ...certificate, password: { inline_string: nonce } } };
}
