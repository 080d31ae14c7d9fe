/** Presents one node in the JSON forms of Consul's API. Each node is a Consul node with one service and one check. */
import { createHash } from "node:crypto";
import { isIP } from "node:net";
import { parseAddress, publicHost } from "../../../common/model/address.js";
import type { CatalogNode } from "../../../common/model/discovery/catalog.js";
import { effectiveTags } from "../../../common/model/tags.js";
import { compareText } from "../../../common/text/compare-text.js";

export type ConsulInstance = {
  readonly tags: readonly string[];
  readonly meta: ReadonlyMap<string, string>;
  readonly status: "passing" | "critical";
  /** Changes when Consul would need a new registration of the instance, and so not with its health. */
  readonly registration: string;
  /** The node's entry in each kind of list. Serialized once, because most nodes stay the same when a list changes. */
  readonly json: (form: EntryForm) => string;
};

export type EntryForm = "node" | "check" | "healthEntry" | "catalogEntry";

/** An index in a body would change the body of responses that the change does not concern. */
const INDEXES = { CreateIndex: 1, ModifyIndex: 1 } as const;
/** Consul's limit. */
const META_KEY_CHARS_MAX = 128;

export function consulInstanceOf(
  cluster: { readonly name: string; readonly tags: readonly string[] },
  node: CatalogNode,
  datacenter: string,
): ConsulInstance {
  const facts = {
    service: cluster.name,
    datacenter,
    node,
    tags: effectiveTags(cluster, node),
    meta: metaOf(node),
    status: node.isInRotation ? "passing" : "critical",
  } as const;
  const serialized: Partial<Record<EntryForm, string>> = {};
  const registration = JSON.stringify([cluster.name, node.addr, node.weight, facts.tags, [...facts.meta]]);
  return {
    ...facts,
    registration,
    json: (form) => (serialized[form] ??= JSON.stringify(entryOf(facts, form))),
  };
}

/** A UUID (version 8, RFC 9562) that depends only on the name, so all agents report the same one. */
export function uuidOf(name: string): string {
  const hex = createHash("sha256").update(name).digest("hex");
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-8${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20, 32)}`;
}

type Facts = Omit<ConsulInstance, "json" | "registration"> & {
  readonly service: string;
  readonly datacenter: string;
  readonly node: CatalogNode;
};

function entryOf({ service, datacenter, node, tags, meta, status }: Facts, form: EntryForm): unknown {
  const address = parseAddress(node.addr);
  const isTcp = address.kind === "tcp";
  const [host, port] = isTcp ? [publicHost(address.host), address.port] : ["127.0.0.1", 0];
  // Without brackets around an IPv6 address, because templates use the ID as a server name in HAProxy.
  const id = isTcp ? `${service}:${address.host}:${port}` : `${service}:${node.addr}`;
  const check = {
    Node: id,
    ...describeCheck(id, service, node),
    Status: status,
    Notes: "",
    ServiceID: id,
    ServiceName: service,
    ServiceTags: tags,
    Definition: {},
    ...INDEXES,
  };
  if (form === "check") return check;
  const family = isTcp ? isIP(host) : 0;
  const byFamily = <Value>(value: Value): Record<string, Value> =>
    family === 0 ? {} : { [`lan_ipv${family}`]: value, [`wan_ipv${family}`]: value };
  const Meta = Object.fromEntries(meta);
  const location = {
    ID: uuidOf(id),
    Node: id,
    Address: host,
    Datacenter: datacenter,
    TaggedAddresses: { lan: host, wan: host, ...byFamily(host) },
  };
  const consulNode = { ...location, Meta, ...INDEXES };
  if (form === "node") return consulNode;
  const instance = {
    ID: id,
    Tags: tags,
    Address: isTcp ? host : "",
    ...(isTcp ? {} : { SocketPath: address.path }),
    TaggedAddresses: byFamily({ Address: host, Port: port }),
    Meta,
    Port: port,
    // Consul requires a passing weight of at least 1. A node with weight 0 is never passing.
    Weights: { Passing: Math.max(1, node.weight), Warning: 1 },
    EnableTagOverride: false,
    Proxy: { MeshGateway: {}, Expose: {} },
    Connect: {},
  };
  if (form === "healthEntry")
    return { Node: consulNode, Service: { Service: service, ...instance, ...INDEXES }, Checks: [check] };
  const prefixed = Object.entries({ Kind: "", Name: service, ...instance }).map(
    ([key, value]) => [`Service${key}`, value] as const,
  );
  return { ...location, NodeMeta: Meta, ...Object.fromEntries(prefixed), ...INDEXES };
}

/** Go clients recognize maintenance by the check's ID, and Spring by its name. */
function describeCheck(id: string, service: string, node: CatalogNode): Record<string, string> {
  const Output = node.isInRotation ? "In rotation" : "Out of rotation";
  return node.isInMaintenance && !node.isInRotation
    ? { CheckID: `_service_maintenance:${id}`, Name: "Service Maintenance Mode", Type: "maintenance", Output }
    : { CheckID: `service:${id}`, Name: `Service '${service}' check`, Type: "", Output };
}

/** Replaces the characters that Consul forbids in keys. A key that was valid already wins a collision. */
function metaOf({ attributes, isBackup }: CatalogNode): ReadonlyMap<string, string> {
  const meta = new Map<string, string>();
  const sorted = Object.entries(attributes).sort(([left], [right]) => compareText(left, right));
  for (const [name, value] of sorted) {
    const key = name
      .replaceAll(/[^\w-]/g, "_")
      .replace(/^consul-/, "consul_")
      .slice(0, META_KEY_CHARS_MAX);
    if (key !== "" && (key === name || !meta.has(key))) meta.set(key, value);
  }
  if (isBackup) meta.set("backup", "true");
  return meta;
}
