import { createHash } from "node:crypto";

import type { JsonObject } from "../../../common/config/json.js";
import { XDS_KINDS, type EnvoyResources, type XdsKind } from "../../../common/model/envoy-resources.js";
import type { EndpointCache } from "./assignment.js";

export type XdsResource = {
  readonly name: string;
  /** Content hash. */
  readonly version: string;
  readonly json: JsonObject;
  /** The resource that Envoy needs again after this one changes: a cluster's endpoints, or a listener's routes. */
  readonly dependent: string;
  /** An API listener for proxyless gRPC clients. Excluded from wildcard subscriptions, as Envoy would reject it. */
  readonly isApiListener: boolean;
  /** Shared by all versions of this resource. */
  readonly endpointCache: EndpointCache;
};

/** All xDS resources of one generation of a load balancer. */
export type XdsSnapshot = {
  readonly generation: string;
  readonly resources: Readonly<Record<XdsKind, ReadonlyMap<string, XdsResource>>>;
};

/** Splits a rendering into resources. Reuses unchanged objects from `before`, so that each is encoded only once. */
export function toXdsSnapshot(generation: string, text: string, before: XdsSnapshot | null): XdsSnapshot {
  const rendered = JSON.parse(text) as EnvoyResources;
  const collect = (kind: XdsKind): ReadonlyMap<string, XdsResource> =>
    new Map(
      rendered[kind].map((json) => {
        const name = [json["name"], json["cluster_name"]].find((each) => typeof each === "string") ?? "";
        const jsonText = JSON.stringify(json);
        const version = createHash("sha256").update(jsonText).digest("hex").slice(0, 16);
        const known = before?.resources[kind].get(name);
        if (known?.version === version) return [name, known];
        // A listener names its routes, and a cluster's endpoints have the cluster's name.
        const route = kind === "listeners" ? /"route_config_name":"([^"]*)"/.exec(jsonText)?.[1] : undefined;
        const dependent = route ?? name.split("@")[0] ?? name;
        const endpointCache = known?.endpointCache ?? new Map();
        return [
          name,
          { name, version, json, dependent, isApiListener: "api_listener" in json, endpointCache },
        ];
      }),
    );
  const resources = Object.fromEntries(XDS_KINDS.map((kind) => [kind, collect(kind)]));
  return { generation, resources: resources as XdsSnapshot["resources"] };
}
