import { once } from "node:events";
import { TokenBucket } from "../../common/async/rate-limit.js";
import type { Clock } from "../../common/async/clock.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError } from "../../common/errors.js";
import type { CallContext } from "../../common/grpc/service.js";
import type { Logger } from "../../common/logging/logger.js";
import { describeIdentity } from "../../common/tls/identity.js";
import type { TlsIdentity } from "../../common/tls/identity.js";
import { issueCommand } from "../../common/tls/words.js";
import { withAnySignal } from "../../common/async/any-signal.js";
import { invalid } from "../../common/wire/values.js";
import type { ConnectRequest } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { Replica } from "../replica/replica.js";
import type { FleetAgent } from "./agent.js";
import { decodeHello } from "./agent-hello.js";
import type { AgentHello } from "./agent-hello.js";
import type { FleetTuning } from "./fleet.js";

type AgentDoorOptions = {
  readonly coordinatorId: string;
  /** Of this program: agents of another major version are refused. */
  readonly version: string;
  readonly replica: Pick<Replica, "state">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tuning: FleetTuning;
  /** Aborts when the coordinator stops. */
  readonly stopping: AbortSignal;
};

/** Strangers that are remembered; beyond it they are told anew. */
const STRANGERS_MAX = 1_000;
/** An agent says hello again whenever its servers change. One that never stops must leave the others their turns. */
const OWN_TURNS = { perSecond: 10, burst: 50 };
const OWN_WAIT_MAX_MS = 1_000;

/** Where agents come in: each says who it is, and waits for its turn when many come at once. */
export class AgentDoor {
  readonly #options: AgentDoorOptions;
  /** Spreads a storm of reconnecting agents over time, in order of arrival. */
  readonly #turns: TokenBucket;
  /** Of agents that have come lately, the latest last. */
  readonly #ownTurns = new Map<string, TokenBucket>();
  /** Agents of other clusters that were refused, and their clusters: told once. */
  readonly #strangers = new Map<string, string>();

  constructor(options: AgentDoorOptions) {
    this.#options = options;
    const { admitPerSecond, admitBurst } = options.tuning;
    this.#turns = new TokenBucket({ perSecond: admitPerSecond, burst: admitBurst });
  }

  /** Reads the first message of a stream. @throws ClusterduckError when this stream cannot be. */
  async letIn(iterator: AsyncIterator<ConnectRequest>, context: CallContext): Promise<AgentHello> {
    const first = await this.#firstMessage(iterator, context);
    if (first.message.case !== "hello") {
      throw invalid(`the first message is ${first.message.case ?? "empty"}, expected hello`);
    }
    const hello = decodeHello(first.message.value);
    assertOwnName(hello, context.identity);
    assertCompatible(hello.version, this.#options.version);
    const { clock, coordinatorId, replica, stopping, tuning } = this.#options;
    const awaitTurn = async (turns: TokenBucket, waitMaxMs: number, trouble: string): Promise<void> => {
      const waitMs = turns.reserve(clock.monotonicMs(), waitMaxMs);
      if (waitMs === null)
        throw new ClusterduckError(
          "UNREACHABLE",
          `${trouble}: the wait would exceed ${formatDuration(waitMaxMs)}`,
        );
      if (waitMs > 0) await clock.sleep(waitMs, context.signal);
    };
    await awaitTurn(
      this.#turnsOf(hello.id),
      OWN_WAIT_MAX_MS,
      `Agent "${hello.id}" is reconnecting too often`,
    );
    await awaitTurn(this.#turns, tuning.admitWaitMaxMs, "Too many agents are connecting at the same time");
    if (replica.state.clusterId === "") {
      throw new ClusterduckError(
        "UNREACHABLE",
        `Coordinator "${coordinatorId}" is not initialized yet; try again`,
      );
    }
    this.#refuseStranger(hello);
    if (context.signal.aborted || stopping.aborted) {
      throw new ClusterduckError("STOPPING", "The stream ended before it was admitted");
    }
    return hello;
  }

  #turnsOf(id: string): TokenBucket {
    const turns = this.#ownTurns.get(id) ?? new TokenBucket(OWN_TURNS);
    this.#ownTurns.delete(id);
    for (const [other, theirs] of this.#ownTurns) {
      if (theirs.available(this.#options.clock.monotonicMs()) < OWN_TURNS.burst) break;
      this.#ownTurns.delete(other);
    }
    this.#ownTurns.set(id, turns);
    return turns;
  }

  /** The same stranger again and again is one event. @throws ClusterduckError CONFLICT */
  #refuseStranger(hello: AgentHello): void {
    try {
      assertSameCluster(hello, {
        id: this.#options.coordinatorId,
        clusterId: this.#options.replica.state.clusterId,
      });
      this.#strangers.delete(hello.id);
    } catch (thrown) {
      if (this.#strangers.get(hello.id) !== hello.clusterId) {
        if (this.#strangers.size >= STRANGERS_MAX) this.#strangers.clear();
        this.#strangers.set(hello.id, hello.clusterId);
        this.#options.logger.warn("agent.refused", { agent: hello.id, host: hello.host, error: thrown });
      }
      throw thrown;
    }
  }

  async #firstMessage(
    iterator: AsyncIterator<ConnectRequest>,
    context: CallContext,
  ): Promise<ConnectRequest> {
    const { clock, tuning } = this.#options;
    const { helloTimeoutMs } = tuning;
    const first = await withAnySignal([context.signal], (signal) => {
      const cancelled = signal.aborted ? null : once(signal, "abort").then(() => null);
      return raceDeadline(clock, helloTimeoutMs, Promise.race([iterator.next(), cancelled]), null);
    });
    if (first === null)
      throw new ClusterduckError(
        "TIMED_OUT",
        `The agent sent no hello within ${formatDuration(helloTimeoutMs)}`,
      );
    if (first.done === true) throw invalid("the stream ended without a hello");
    return first.value;
  }
}

/**
 * Decides whether a stream may take over an id that has a live one. The same boot may (its old stream
 * broke on one side only), and a new boot on the same host (it was restarted); another host may not.
 * @throws ClusterduckError CONFLICT with what to do.
 */
export function assertMayConnect(
  hello: AgentHello,
  known: FleetAgent,
  nowMs: number,
  tuning: Pick<FleetTuning, "heartbeatsMissed">,
): void {
  const isAlive =
    known.connection !== null &&
    nowMs - known.lastHeardMs <= tuning.heartbeatsMissed * known.heartbeatIntervalMs;
  if (!isAlive || hello.bootId === known.hello.bootId) return;
  const isSameHost = hello.networkIdentity !== "" && hello.networkIdentity === known.hello.networkIdentity;
  if (isSameHost && !known.replacedBoots.has(hello.bootId)) return;
  const where = isSameHost ? "another process on the same host" : `host "${known.hello.host}"`;
  throw new ClusterduckError(
    "CONFLICT",
    `Agent ID "${hello.id}" is in use by ${where} (boot ${known.hello.bootId})`,
    {
      hint: isSameHost
        ? "Stop one of the two agents"
        : "Give each agent a unique ID (agent: id: …) in its configuration file",
    },
  );
}

/**
 * What an agent of another cluster has seen and holds says nothing here, and may harm.
 * @throws ClusterduckError CONFLICT
 */
export function assertSameCluster(
  hello: AgentHello,
  own: { readonly id: string; readonly clusterId: string },
): void {
  if (hello.clusterId === "" || hello.clusterId === own.clusterId) return;
  throw new ClusterduckError(
    "CONFLICT",
    `Coordinator "${own.id}" and agent "${hello.id}" belong to different installations (cluster IDs "${own.clusterId}" and ${JSON.stringify(hello.clusterId)})`,
    { hint: "To move the agent to these coordinators, stop it, remove its state_dir and start it again" },
  );
}

/**
 * An agent speaks for nobody else: its certificate says its name. Null: there is no TLS.
 * @throws ClusterduckError PERMISSION_DENIED
 */
export function assertOwnName(hello: Pick<AgentHello, "id">, identity: TlsIdentity | null): void {
  if (identity === null || identity.name === hello.id) return;
  throw new ClusterduckError(
    "PERMISSION_DENIED",
    `the certificate is for ${describeIdentity(identity)}, but the agent's ID is "${hello.id}"`,
    {
      hint: `Issue a new certificate with ${issueCommand("agent", hello.id)}, or set agent.id to ${identity.name}`,
    },
  );
}

/**
 * Programs of one major version speak one protocol.
 * @throws ClusterduckError VERSION_UNSUPPORTED
 */
export function assertCompatible(agentVersion: string, ownVersion: string): void {
  const major = (version: string) => /^(\d+)\./.exec(version)?.[1] ?? null;
  if (major(agentVersion) !== null && major(agentVersion) === major(ownVersion)) return;
  throw new ClusterduckError(
    "VERSION_UNSUPPORTED",
    `Agent version ${JSON.stringify(agentVersion)} is incompatible with coordinator version ${ownVersion}: the major versions must match`,
    { hint: "Upgrade the coordinators first, then the agents" },
  );
}
