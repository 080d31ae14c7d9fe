import assert from "node:assert/strict";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { incidentText } from "../../common/display/incident-text.js";
import type { NodeState, Overlay } from "../../common/model/node.js";
import { nodeChores } from "../../coordinator/decide/housekeeping.js";
import { encodeCommand } from "../../coordinator/state/codec.js";
import type { Command } from "../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { StateMachine } from "../../coordinator/state/machine.js";

const START_MS = Date.UTC(2026, 0, 1, 3, 7);

/**
 * The state machine with the leader's housekeeping, on a clock that the test advances. A number among the constructor's
 * arguments sets the feature level.
 */
export class IncidentTier {
  readonly machine = new StateMachine();
  atMs = START_MS;

  constructor(...clusters: readonly (ClusterConfig | number)[]) {
    const configs = clusters.filter((each) => typeof each !== "number");
    const level = clusters.find((each) => typeof each === "number") ?? FEATURE_LEVEL;
    this.propose({ type: "raiseFeatureLevel", level, version: "1" });
    const config = { clusters: Object.fromEntries(configs.map((each) => [each.name, each])), balancers: {} };
    this.propose({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
    for (const { name, nodes } of configs)
      this.judge(
        name,
        "healthy",
        nodes.map(({ addr }) => addr),
      );
  }

  propose(command: Command, by = "leader") {
    const payload = encodeCommand({ atMs: this.atMs, by, command });
    return this.machine.apply({ index: this.machine.view.index + 1, term: 1, payload });
  }

  /** Commits a decision that moves these nodes to a state. */
  judge(cluster: string, to: NodeState, nodes: readonly string[]): void {
    const transitions = nodes.flatMap((addr) => {
      const node = this.machine.view.nodes.get(`${cluster}/${addr}`);
      const { epoch = 0, state: from = "unknown" } = node ?? {};
      const cause = to === "down" ? "refused" : "";
      return [{ node: { cluster, addr }, epoch, from, to, cause, isConclusive: true, ballots: [] }];
    });
    assert.equal(this.propose({ type: "cut", transitions }).result.isAccepted, true);
  }

  setAside(cluster: string, nodes: readonly string[], overlay: Overlay): void {
    for (const addr of nodes) this.propose({ type: "setOverlay", node: { cluster, addr }, overlay });
  }

  /** Advances the clock second by second. Every pending run, such as a notification, succeeds immediately. */
  pass(spanMs: number): void {
    for (let passedMs = 0; passedMs < spanMs; passedMs += 1_000) {
      this.wait(1_000);
      for (const { id, outcome } of [...this.machine.view.runs.values()]) {
        if (outcome !== "pending") continue;
        this.propose({ type: "startRun", runId: id });
        const end = { exitCode: null, signal: null, outputTail: "", error: "", isSuccess: true };
        this.propose({ type: "finishRun", runId: id, retryAtMs: null, ...end });
      }
    }
  }

  /** Advances the clock like `pass`, but leaves runs pending, as if no receiver were reachable. */
  wait(spanMs: number): void {
    for (let passedMs = 0; passedMs < spanMs; passedMs += 1_000) {
      this.atMs += 1_000;
      for (const { command } of nodeChores(this.machine.view, this.atMs)) this.propose(command);
    }
  }

  /** The texts of the incident notifications for one trigger. */
  told(id: string): readonly string[] {
    const { runs } = this.machine.view;
    return [...runs.values()]
      .filter((run) => run.trigger === id)
      .flatMap(({ event }) =>
        event.incident === undefined ? [] : [incidentText(event.incident, event.atMs).text],
      );
  }
}
