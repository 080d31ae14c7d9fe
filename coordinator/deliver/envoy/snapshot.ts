import { createHash } from "node:crypto";

import type { JsonObject } from "../../../common/config/model.js";
import type { EndpointCache } from "./assignment.js";
import type { EnvoyResources, XdsKind } from "../../../common/model/envoy-resources.js";

export type Resource = {
  readonly name: string;
  /** Content hash. */
  readonly version: string;
  readonly json: JsonObject;
  /** What an Envoy waits for once this one has changed, whether that has changed or not: endpoints of a cluster, routes of a listener. */
  readonly follower: string;
  /** For those who ask for it by its name: an Envoy that takes all listeners would refuse it. */
  readonly isForClients: boolean;
  /** Handed on from version to version. */
  readonly knownEndpoints: EndpointCache;
};

/** Everything that the Envoys of one balancer should have. */
export type Snapshot = {
  readonly generation: string;
  readonly resources: Readonly<Record<XdsKind, ReadonlyMap<string, Resource>>>;
};

/** Takes a rendering apart. What is as it was in `before` stays the same object, so that it is encoded once. */
export function snapshotOf(generation: string, text: string, before: Snapshot | null): Snapshot {
  const rendered = JSON.parse(text) as EnvoyResources;
  const collect = (kind: XdsKind): ReadonlyMap<string, Resource> =>
    new Map(
      rendered[kind].map((json) => {
        const name = [json["name"], json["cluster_name"]].find((each) => typeof each === "string") ?? "";
        const jsonText = JSON.stringify(json);
        const version = createHash("sha256").update(jsonText).digest("hex").slice(0, 16);
        const known = before?.resources[kind].get(name);
        if (known?.version === version) return [name, known];
        // A listener names its routes, and a cluster's endpoints have the cluster's name.
        const route = kind === "listeners" ? /"route_config_name":"([^"]*)"/.exec(jsonText)?.[1] : undefined;
        const follower = route ?? name.split("@")[0] ?? name;
        const knownEndpoints = known?.knownEndpoints ?? new Map();
        return [
          name,
          { name, version, json, follower, isForClients: "api_listener" in json, knownEndpoints },
        ];
      }),
    );
  return {
    generation,
    resources: {
      clusters: collect("clusters"),
      endpoints: collect("endpoints"),
      listeners: collect("listeners"),
      routes: collect("routes"),
      secrets: collect("secrets"),
    },
  };
}
