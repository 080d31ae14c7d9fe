import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import { isExpiring } from "../../../common/model/node-certificate.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { DAY_MS } from "../../../common/text/duration.js";
import { usesTls } from "./certificates.js";
import type { NodeCertificates } from "./certificates.js";
import type { Command } from "../../state/commands.js";
import { conditionKey, nodeCertificateKey } from "../../state/tier/conditions.js";
import type { StateView } from "../../state/model.js";
import type { NodeCertificateCondition } from "../../state/tier/model.js";
import { clusterConfig, clusterNodes } from "../../state/state.js";

/** Bounds the size of a log entry and of a message. */
const LISTED_NODES_MAX = 10;
/** How many past expiry days are reported. With `skip_verify`, certificates may have expired on hundreds of days. */
const PAST_DAYS_MAX = 3;

type State = Pick<StateView, "config" | "nodes" | "conditions">;
type ConditionChange = Extract<Command, { type: "noteCondition" }> & {
  readonly condition: NodeCertificateCondition;
};

/**
 * Compares the certificates that health checks see with those that the log has reported. A difference counts after it
 * has lasted for the cluster's `incidents.wait` or `incidents.settle`. Nodes with the same certificate thus share one
 * report, and an address that alternates between an old and a new certificate does not resolve it.
 */
export class NodeCertificateWatch {
  readonly #certificatesOf: (node: NodeRef) => NodeCertificates;
  /** When each difference was first seen, in Unix milliseconds. */
  #differences = new Map<string, number>();

  constructor(certificatesOf: (node: NodeRef) => NodeCertificates) {
    this.#certificatesOf = certificatesOf;
  }

  /** The commands to propose now. Only the leader calls it. */
  changes(state: State, wallMs: number): readonly Command[] {
    const expiring = new Map(this.#findExpiring(state, wallMs).map((each) => [conditionKey(each), each]));
    const changes: ConditionChange[] = [];
    for (const [key, condition] of expiring)
      if (!state.conditions.has(key)) changes.push({ type: "noteCondition", condition, isOver: false });
    for (const [key, condition] of state.conditions)
      if (condition.kind === "nodeCertificate" && !expiring.has(key) && this.#isRenewed(state, condition))
        changes.push({ type: "noteCondition", condition, isOver: true });

    const before = this.#differences;
    this.#differences = new Map();
    return changes.filter(({ condition, isOver }) => {
      const key = `${conditionKey(condition)} ${isOver}`;
      const sinceMs = before.get(key) ?? wallMs;
      this.#differences.set(key, sinceMs);
      const times = clusterConfig(state, condition.cluster)?.incidents ?? CONFIG_DEFAULTS.incidents;
      return wallMs - sinceMs >= (isOver ? times.settleMs : times.waitMs);
    });
  }

  /** Forgets the pending differences. Call it while this coordinator is not the leader. */
  reset(): void {
    this.#differences.clear();
  }

  /** One condition per cluster and expiry day. It lists all that day's nodes once any is in its warning period. */
  #findExpiring(state: State, wallMs: number): readonly NodeCertificateCondition[] {
    const conditions: NodeCertificateCondition[] = [];
    for (const { name: cluster, checks } of Object.values(state.config.value.clusters)) {
      if (!checks.some(usesTls)) continue;
      const seen = clusterNodes(state, cluster).flatMap((node) =>
        this.#certificatesOf(node).seen.map((each) => ({ ...each, addr: node.addr })),
      );
      const expiring = seen.filter(({ endsAtMs, days }) => isExpiring(endsAtMs, days, wallMs));
      const days = [...new Set(expiring.map(dayOf))].sort((a, b) => a - b);
      const oldestDay =
        days.filter((day) => day < dayOf({ endsAtMs: wallMs })).at(-PAST_DAYS_MAX) ?? -Infinity;
      for (const day of days) {
        if (day < oldestDay && !state.conditions.has(nodeCertificateKey(cluster, day * DAY_MS))) continue;
        const ofDay = seen.filter((each) => dayOf(each) === day);
        const addrs = [...new Set(ofDay.map(({ addr }) => addr))].sort();
        conditions.push({
          kind: "nodeCertificate",
          coordinator: "",
          cluster,
          endsAtMs: ofDay.reduce((first, { endsAtMs }) => Math.min(first, endsAtMs), Infinity),
          sinceMs: wallMs,
          addrs: addrs.slice(0, LISTED_NODES_MAX),
          nodes: addrs.length,
        });
      }
    }
    return conditions;
  }

  /** Whether all the nodes show a certificate again. A node that does not respond proves no renewal. */
  #isRenewed(state: State, { cluster, addrs }: NodeCertificateCondition): boolean {
    if (clusterConfig(state, cluster)?.checks.some(usesTls) !== true) return true;
    return addrs
      .map((addr) => ({ cluster, addr }))
      .every((node) => !state.nodes.has(nodeKey(node)) || this.#certificatesOf(node).isComplete);
  }
}

function dayOf({ endsAtMs }: { readonly endsAtMs: number }): number {
  return Math.floor(endsAtMs / DAY_MS);
}
