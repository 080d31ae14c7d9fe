/** Edits the configuration's YAML text for `sentinels adopt` and `restore`, preserving comments. */
import { isMap } from "yaml";

import type { TlsOption } from "../../common/config/checks/common-options.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { editableYaml, parseYaml, toData } from "../../common/config/yaml-document.js";
import { formatDuration } from "../../common/text/duration.js";
import type { Logins } from "./logins.js";

/** A cluster that Sentinels monitor. */
export type FoundCluster = {
  readonly name: string;
  /** Addresses, with the primary first. */
  readonly nodes: readonly string[];
  /** Further addresses under which Sentinel lists these servers, each with its entry in `nodes`. */
  readonly duplicates?: ReadonlyMap<string, string>;
  readonly login: Logins["redis"][string] | undefined;
  readonly tls: TlsOption;
  /** Sentinel's `down-after-milliseconds`. */
  readonly downAfterMs: number;
};

/** The range that `failover_policy` accepts. */
const DOWN_AFTER = { minMs: 100, maxMs: 86_400_000 };

/** Adds the clusters with `failover: off`. An existing cluster keeps its other settings, its own timeouts included. */
export function withClusters(text: string, clusters: readonly FoundCluster[]): string {
  const document = editableYaml(text);
  if (!isMap(document.getIn(["clusters"]))) document.setIn(["clusters"], document.createNode({}));
  for (const { name, nodes, login, tls, downAfterMs } of clusters) {
    if (!document.hasIn(["clusters", name])) {
      const { "auth-user": username, "auth-pass": password } = login ?? {};
      const check = {
        type: "info",
        every: "1s",
        ...(username === undefined ? {} : { username }),
        ...(password === undefined ? {} : { password }),
        ...(tls === false ? {} : { tls: structuredClone(tls) }),
      };
      document.setIn(
        ["clusters", name],
        document.createNode({ type: "redis", nodes, health_checks: [check] }),
      );
    }
    const policy = policyIn(document.toString(), name);
    const timeouts = timeoutsFor(downAfterMs);
    if (Object.keys(timeouts).every((key) => key in policy)) continue;
    const path = ["clusters", name, "failover_policy"];
    // An alias or a merged key is shared with other clusters, so this cluster gets a copy.
    if (!isMap(document.getIn(path))) document.setIn(path, document.createNode(policy));
    for (const [key, value] of Object.entries(timeouts))
      if (!(key in policy)) document.setIn([...path, key], value);
  }
  return withFailover(
    document.toString(),
    clusters.map(({ name }) => name),
    "off",
  );
}

export function withFailover(text: string, names: readonly string[], failover: "auto" | "off"): string {
  const document = editableYaml(text);
  for (const name of names) document.setIn(["clusters", name, "failover"], failover);
  return document.toString();
}

/** A cluster's `failover_policy` as it is written, with aliases resolved. */
export function policyIn(text: string, name: string): Readonly<Record<string, unknown>> {
  type RawConfig = {
    readonly clusters: Record<string, { readonly failover_policy?: Record<string, unknown> }>;
  };
  return (toData(parseYaml(text)) as RawConfig).clusters[name]?.failover_policy ?? {};
}

/** The addresses of a cluster's `nodes` as they are written. */
export function configuredNodes(text: string, name: string): readonly unknown[] {
  type RawConfig = { readonly clusters?: Record<string, { readonly nodes?: unknown }> } | null;
  const nodes = (toData(parseYaml(text)) as RawConfig)?.clusters?.[name]?.nodes;
  return Array.isArray(nodes) ? nodes.map((node: { readonly addr?: unknown }) => node.addr ?? node) : [];
}

/** Sentinel waits equally long for a busy primary and a dead one. Neither timeout may become shorter than that. */
export function timeoutsFor(downAfterMs: number): {
  readonly down_after: string;
  readonly busy_timeout: string;
} {
  const boundedMs = Math.min(Math.max(downAfterMs, DOWN_AFTER.minMs), DOWN_AFTER.maxMs);
  return {
    down_after: formatDuration(boundedMs),
    busy_timeout: formatDuration(Math.max(boundedMs, CONFIG_DEFAULTS.failover.busyTimeoutMs)),
  };
}
