/** The operator's commands in the simulation. They go straight into the log, without the checks of the API. */
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import { fencingPolicyOf } from "../../../coordinator/cluster-types/redis/fencing-policy.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { Intent } from "../../chaos/intent.js";
import type { Operation } from "../../chaos/lab.js";
import type { Host } from "../../chaos/schedule.js";
import { CHECKS } from "./installation.js";
import type { SimulatedInstallation } from "./installation.js";
import type { FailoverNetwork } from "./network.js";

const TIMEOUT_MS = 3_000;
const ASSIGN_EVERY_MS = 100;

type OperatorOptions = {
  readonly installation: SimulatedInstallation;
  readonly network: FailoverNetwork;
  readonly policy: Partial<FailoverPolicy>;
  readonly servers: readonly Host[];
  readonly addrOf: (host: Host) => string;
};

export class SimulatedOperator {
  readonly intent: Intent;
  readonly #options: OperatorOptions;
  #isAssigning = false;

  constructor(options: OperatorOptions) {
    this.#options = options;
    this.intent = new Intent(options.servers);
  }

  /** Resolves with whether the command has succeeded. */
  async operate(operation: Operation): Promise<boolean> {
    const { installation, network } = this.#options;
    this.intent.update(operation);
    if (!this.#isAssigning && ["remove", "rename"].includes(operation.kind)) this.#keepAssigning();
    // A starved leader takes the request when it runs again.
    for (let waitedMs = 0; installation.leader === undefined && waitedMs < TIMEOUT_MS; waitedMs += 20)
      await network.clock.sleep(20);
    const proposed = installation.leader?.member.replica.propose(this.#commandOf(operation), "operator");
    const reply = await Promise.race([proposed?.catch(() => undefined), network.clock.sleep(TIMEOUT_MS)]);
    return reply?.result.isAccepted === true;
  }

  #commandOf(operation: Operation): Command {
    const { installation, policy, addrOf } = this.#options;
    const { name, busyTimeoutMs, servers } = this.intent;
    if (!("host" in operation))
      return installation.configCommand({ ...policy, busyTimeoutMs }, "auto", {
        name,
        addrs: servers.map(addrOf),
      });
    const node = { cluster: name, addr: addrOf(operation.host) };
    if (operation.kind === "remove") return { type: "removeNode", node, reason: "" };
    if (operation.kind === "add") return { type: "addNode", node, attributes: {}, isIdempotent: true };
    const overlay =
      operation.kind === "drain" ? ({ kind: "drain", reason: "", untilMs: null } as const) : null;
    return { type: "setOverlay", node, overlay };
  }

  /** Each agent gets its assignment from the newest state among the coordinators that it reaches. */
  #keepAssigning(): void {
    const { installation, network } = this.#options;
    this.#isAssigning = true;
    network.clock.after(ASSIGN_EVERY_MS, () => this.#keepAssigning());
    for (const agent of installation.agents.filter(({ process }) => process.isRunning)) {
      const [state] = installation.tier.members
        .filter(({ id, process }) => process.isRunning && network.connects(id, agent.redis.host))
        .map((member) => member.state)
        .sort((left, right) => right.index - left.index);
      if (state === undefined) continue;
      const nodes = [...state.nodes.values()].filter(({ addr }) => addr === agent.redis.addr);
      agent.reassign(
        state.index,
        nodes.map((record) => {
          const { cluster, addr, epoch } = record;
          const guard = fencingPolicyOf(state, record);
          return {
            node: { cluster, addr },
            epoch,
            clusterType: "redis",
            checks: CHECKS,
            ...(guard && { guard }),
          };
        }),
      );
    }
  }
}
