import { groupBy } from "../../common/group-by.js";
import type { ProxyFailure } from "../../common/model/incident.js";
import type { Command } from "../state/commands.js";
import { allows } from "../state/features.js";
import type { StateView } from "../state/model.js";
import { stableJson } from "../state/state.js";
import { failingServersOf } from "./failing-servers.js";
import type { ReportingBalancer } from "./failing-servers.js";
import { uniqueProxyName } from "./sync-status.js";

/** Long enough for a dead node to be marked down, and for the proxies to report to a new leader. */
const LASTING_MS = 5_000;
/** Per cluster. Bounds the size of a log entry. */
const FAILURES_MAX = 100;

type Finding = ProxyFailure & { readonly cluster: string };

/** Records in the log which healthy nodes fail for which proxies, so that incidents report them. */
export class ProxyFailureWatch {
  readonly #coordinatorId: string;
  readonly #balancers: () => readonly ReportingBalancer[];
  /** Since when the proxies and the log disagree about each finding, in Unix milliseconds. */
  #differences = new Map<string, number>();

  constructor(coordinatorId: string, balancers: () => readonly ReportingBalancer[]) {
    this.#coordinatorId = coordinatorId;
    this.#balancers = balancers;
  }

  /** The commands to propose now. Only the leader calls it. */
  changes(state: StateView, wallMs: number): readonly Command[] {
    if (!allows(state, "proxyChecks")) return [];
    const recorded = [...state.conditions.values()].flatMap((each) =>
      each.kind === "proxyFailures"
        ? each.failures.map((failure) => ({ ...failure, cluster: each.cluster }))
        : [],
    );
    const before = byCluster(recorded);
    const after = byCluster(this.#lasting(recorded, this.#observe(state, recorded), wallMs));
    return [...new Set([...before.keys(), ...after.keys()])].flatMap((cluster): Command[] => {
      const failures = after.get(cluster) ?? [];
      if (stableJson(failures) === stableJson(before.get(cluster) ?? [])) return [];
      const condition = { kind: "proxyFailures", coordinator: "", cluster, failures } as const;
      return [{ type: "noteCondition", condition, isOver: failures.length === 0 }];
    });
  }

  /** Forgets the pending differences. Call it while this coordinator is not the leader. */
  reset(): void {
    this.#differences.clear();
  }

  #observe(state: StateView, recorded: readonly Finding[]): readonly Finding[] {
    const nameOf = (target: string): string => uniqueProxyName(target, this.#coordinatorId);
    return this.#balancers().flatMap((status) => {
      const balancer = status.name;
      // A proxy whose agent is away proves no recovery.
      const silent = status.proxies.flatMap((each) =>
        each.state === "unreachable" ? nameOf(each.target) : [],
      );
      return [
        ...recorded.filter((each) => each.balancer === balancer && silent.includes(each.proxy)),
        ...failingServersOf(state, status).flatMap(({ node, target, isSkipped }) =>
          node === null ? [] : { ...node, balancer, proxy: nameOf(target), isSkipped },
        ),
      ];
    });
  }

  /** The recorded findings, changed by the observations that have lasted. */
  #lasting(recorded: readonly Finding[], observed: readonly Finding[], wallMs: number): readonly Finding[] {
    const [old, now] = [byKey(recorded), byKey(observed)];
    const pending = this.#differences;
    this.#differences = new Map();
    return [...new Set([...old.keys(), ...now.keys()])].sort().flatMap((key) => {
      if (old.get(key)?.isSkipped === now.get(key)?.isSkipped) return old.get(key) ?? [];
      const change = `${key} ${old.get(key)?.isSkipped}`;
      const sinceMs = pending.get(change) ?? wallMs;
      this.#differences.set(change, sinceMs);
      return (wallMs - sinceMs >= LASTING_MS ? now : old).get(key) ?? [];
    });
  }
}

function byKey(findings: readonly Finding[]): ReadonlyMap<string, Finding> {
  return new Map(
    findings.map((each) => [`${each.cluster} ${each.addr} ${each.balancer} ${each.proxy}`, each]),
  );
}

function byCluster(findings: readonly Finding[]): ReadonlyMap<string, readonly ProxyFailure[]> {
  return new Map(
    [...groupBy(findings, ({ cluster }) => cluster)].map(([name, all]) => [
      name,
      all.slice(0, FAILURES_MAX).map(({ cluster: _, ...failure }) => failure),
    ]),
  );
}
