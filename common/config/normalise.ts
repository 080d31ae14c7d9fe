import { mapValues } from "../map-values.js";
import { compareText } from "../text/compare-text.js";
import type { FileConfig } from "./model.js";
import type { ReportProblem } from "./problems/yaml-problems.js";
import { protocolOf } from "./proxies/protocol.js";
import { routedClustersOf } from "./proxies/route-table.js";
import { configFile } from "./schema.js";
import type { FileEntries } from "./schema.js";
import type { BalancerConfig } from "./schema/balancers/balancer.js";
import type { ClusterConfig, ClusterEntry } from "./schema/cluster.js";
import type { ModelOf } from "./schema/codec.js";
import { toCoordinator } from "./schema/coordinator.js";
import { Place } from "./schema/place.js";
import type { LoadContext } from "./schema/place.js";
import type { TriggerConfig } from "./schema/triggers/trigger.js";

type Sections = ModelOf<typeof configFile>;
type Receivers = Sections["notifications"];

/** Converts the validated file to the model, and does what spans sections: assigns ids and collects load balancers. */
export function normalise(entries: FileEntries, context: LoadContext, report: ReportProblem): FileConfig {
  const place = new Place(context, report);
  const file = configFile.load(entries, place);
  const { notifications } = file;
  return {
    replicated: {
      clusters: mapValues(file.clusters, (entry, name) => toCluster(name, entry, notifications)),
      balancers: Object.fromEntries(toBalancers(file).map((balancer) => [balancer.name, balancer])),
      ...(Object.keys(notifications).length > 0 && { notifications }),
    },
    coordinator: toCoordinator(file.coordinator, file.transports, place.at("coordinator")),
    agent: file.agent,
  };
}

function toCluster(name: string, entry: ClusterEntry, receivers: Receivers): ClusterConfig {
  const { balancers: _, checks, triggers, ...rest } = entry;
  const ownTriggers = withIds(triggers, ({ on }) => on.join("+"), Object.keys(receivers));
  return {
    name,
    ...rest,
    checks: withIds(checks, ({ type }) => type),
    triggers: [...ownTriggers, ...sharedTriggers(receivers, entry.notifications)],
  };
}

/**
 * One incident trigger per shared receiver. Clusters with equal incident triggers share an incident, so a failure in
 * several of them causes one notification. Sorted, so that reordering the file is not a change.
 */
function sharedTriggers(receivers: Receivers, selected: readonly string[] | undefined): TriggerConfig[] {
  return Object.entries(receivers)
    .filter(([id]) => selected?.includes(id) ?? true)
    .sort(([left], [right]) => compareText(left, right))
    .map(([id, { escalateAfterMs, ...action }]) => ({
      id,
      on: ["incident"],
      throttleMs: 0,
      env: {},
      actions: [action],
      ...(escalateAfterMs === undefined ? {} : { escalateAfterMs }),
    }));
}

/** An explicit name becomes the id. The other entries get unique ids: `proposed`, `proposed-2`, … */
function withIds<Entry extends { readonly name?: string }>(
  entries: readonly Entry[],
  propose: (entry: Entry) => string,
  reserved: readonly string[] = [],
) {
  const taken = new Set([...reserved, ...entries.flatMap(({ name }) => name ?? [])]);
  const nextNumbers = new Map<string, number>();
  return entries.map((entry) => {
    const { name, ...rest } = entry;
    if (name !== undefined) return { id: name, ...rest };
    const proposed = propose(entry);
    let id = proposed;
    let number = nextNumbers.get(proposed) ?? 2;
    while (taken.has(id)) id = `${proposed}-${number++}`;
    nextNumbers.set(proposed, number);
    taken.add(id);
    return { id, ...rest };
  });
}

function toBalancers(file: Sections): BalancerConfig[] {
  const nested = Object.entries(file.clusters).flatMap(([owner, { balancers }]) =>
    balancers.map((entry) => ({ clusters: [owner], ...entry, owner })),
  );
  const entries = [...file.balancers.map((entry) => ({ clusters: [], ...entry, owner: "" })), ...nested];
  const named = withIds(entries, ({ owner, type }) => `${owner}-${type}`);
  return named.map(({ id, owner: _, bind, place, ...config }) => {
    const clusters = [...new Set([...config.clusters, ...routedClustersOf(config)])];
    if (config.type === "nginx" && config.mode === "include") {
      const types = clusters.flatMap((name) => file.clusters[name]?.type ?? []);
      const isTcp = new Set(types.map((type) => protocolOf(config, type) === "tcp"));
      if (isTcp.size > 1)
        place.report(
          "mixes HTTP and TCP clusters, which nginx includes in different blocks: define one load balancer for each protocol",
        );
    }
    const [only] = clusters;
    const frontends = bind && only !== undefined ? { [only]: { bind, options: [] } } : config.frontends;
    return { name: id, ...config, clusters, frontends };
  });
}
