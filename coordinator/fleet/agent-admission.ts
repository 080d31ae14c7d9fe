import { TokenBucket } from "../../common/async/rate-limit.js";
import type { Clock } from "../../common/async/clock.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError } from "../../common/errors.js";
import type { CallContext } from "../../common/grpc/service.js";
import type { Logger } from "../../common/logging/logger.js";
import { parseAddress } from "../../common/model/address.js";
import { describeIdentity } from "../../common/tls/identity.js";
import type { TlsIdentity } from "../../common/tls/identity.js";
import { issueCommand } from "../../common/tls/problems.js";
import { untilAborted } from "../../common/async/any-signal.js";
import { invalidMessage } from "../../common/wire/values.js";
import type { ConnectRequest } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { Replica } from "../replica/replica.js";
import type { LinkModules } from "./agent-link.js";
import { canonicalHost } from "./agent-location.js";
import type { FleetAgent } from "./agent.js";
import { decodeHello } from "./agent-hello.js";
import type { AgentHello } from "./agent-hello.js";
import type { FleetTuning } from "./fleet.js";
import { isResponsive } from "./silence.js";

type AgentAdmissionOptions = {
  readonly coordinatorId: string;
  /** This program's version. Agents of another major version are refused. */
  readonly version: string;
  readonly replica: Pick<Replica, "state">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tuning: FleetTuning;
  readonly modules: LinkModules;
  /** Aborts when the coordinator stops. */
  readonly stopping: AbortSignal;
};

/** When this many refused agents are remembered, the list is cleared and their refusals are logged again. */
const FOREIGN_AGENTS_MAX = 1_000;
/** Limits an agent's hellos, and separately its declarations, so that one agent cannot flood the fleet or the log. */
export const PER_AGENT_RATE = { perSecond: 10, burst: 50 };
const PER_AGENT_WAIT_MAX_MS = 1_000;

/** Admits new agent streams: validates the hello message and rate-limits connections. */
export class AgentAdmission {
  readonly #options: AgentAdmissionOptions;
  /** Spreads a reconnection storm over time, in order of arrival. */
  readonly #fleetBucket: TokenBucket;
  /** Rate limits of recently connected agents, most recent last. Key: agent ID. */
  readonly #agentBuckets = new Map<string, TokenBucket>();
  /** The installation IDs (`clusterId`) of refused foreign agents, so that each is logged once. Key: agent ID. */
  readonly #foreignAgents = new Map<string, string>();

  constructor(options: AgentAdmissionOptions) {
    this.#options = options;
    const { admitPerSecond, admitBurst } = options.tuning;
    this.#fleetBucket = new TokenBucket({ perSecond: admitPerSecond, burst: admitBurst });
  }

  /** Reads the first message of a stream. @throws ClusterduckError if the stream is refused. */
  async admit(iterator: AsyncIterator<ConnectRequest>, context: CallContext): Promise<AgentHello> {
    const first = await this.#readFirstMessage(iterator, context);
    if (first.message.case !== "hello") {
      throw invalidMessage(`the first message is ${first.message.case ?? "empty"}, expected hello`);
    }
    const hello = decodeHello(first.message.value);
    assertCertifiedId(hello, context.identity);
    assertSameMajorVersion(hello.version, this.#options.version);
    const { clock, coordinatorId, replica, stopping, tuning } = this.#options;
    const awaitToken = async (bucket: TokenBucket, waitMaxMs: number, reason: string): Promise<void> => {
      const waitMs = bucket.reserve(clock.monotonicMs(), waitMaxMs);
      if (waitMs === null)
        throw new ClusterduckError(
          "UNREACHABLE",
          `${reason}: the wait would exceed ${formatDuration(waitMaxMs)}`,
        );
      if (waitMs > 0) await clock.sleep(waitMs, context.signal);
    };
    await awaitToken(
      this.#ensureBucket(hello.id),
      PER_AGENT_WAIT_MAX_MS,
      `Agent "${hello.id}" is reconnecting too often`,
    );
    await awaitToken(
      this.#fleetBucket,
      tuning.admitWaitMaxMs,
      "Too many agents are connecting at the same time",
    );
    if (replica.state.clusterId === "") {
      throw new ClusterduckError(
        "UNREACHABLE",
        `Coordinator "${coordinatorId}" is not initialized yet; try again`,
      );
    }
    this.#refuseForeignAgent(hello);
    await this.#options.modules.startForMessage(first.message);
    if (context.signal.aborted || stopping.aborted) {
      throw new ClusterduckError("STOPPING", "The stream ended before it was admitted");
    }
    return hello;
  }

  #ensureBucket(id: string): TokenBucket {
    const bucket = this.#agentBuckets.get(id) ?? new TokenBucket(PER_AGENT_RATE);
    this.#agentBuckets.delete(id);
    for (const [otherId, otherBucket] of this.#agentBuckets) {
      if (otherBucket.available(this.#options.clock.monotonicMs()) < PER_AGENT_RATE.burst) break;
      this.#agentBuckets.delete(otherId);
    }
    this.#agentBuckets.set(id, bucket);
    return bucket;
  }

  /**
   * Refuses an agent of another installation, whose state is invalid here and may do harm. Logs each agent once.
   * @throws ClusterduckError CONFLICT
   */
  #refuseForeignAgent({ id, host, clusterId }: AgentHello): void {
    const { coordinatorId, replica, logger } = this.#options;
    if (clusterId === "" || clusterId === replica.state.clusterId) {
      this.#foreignAgents.delete(id);
      return;
    }
    const error = new ClusterduckError(
      "CONFLICT",
      `Coordinator "${coordinatorId}" and agent "${id}" belong to different installations (cluster IDs "${replica.state.clusterId}" and ${JSON.stringify(clusterId)})`,
      {
        hint: "To move the agent to these coordinators, stop it and run duck-agent join, or move its state_dir away",
      },
    );
    if (this.#foreignAgents.get(id) !== clusterId) {
      if (this.#foreignAgents.size >= FOREIGN_AGENTS_MAX) this.#foreignAgents.clear();
      this.#foreignAgents.set(id, clusterId);
      logger.warn("agent.refused", { agent: id, host, error });
    }
    throw error;
  }

  async #readFirstMessage(
    iterator: AsyncIterator<ConnectRequest>,
    context: CallContext,
  ): Promise<ConnectRequest> {
    const { clock, tuning } = this.#options;
    const { helloTimeoutMs } = tuning;
    const firstOrCancelled = Promise.race([iterator.next(), untilAborted(context.signal)]);
    const first = await raceDeadline(clock, helloTimeoutMs, firstOrCancelled, null);
    if (first === null)
      throw new ClusterduckError(
        "TIMED_OUT",
        `The agent sent no hello within ${formatDuration(helloTimeoutMs)}`,
      );
    if (first.done === true) throw invalidMessage("the stream ended without a hello");
    return first.value;
  }
}

/**
 * Decides whether a new stream may take over an agent ID that has a live stream. The same process may (its old stream
 * broke on one side only), and so may a new process on the same host (a restart). Another host may not, nor
 * may a duplicate that has left its servers to the connected agent. A copy of the host never replaces the original.
 * @throws ClusterduckError CONFLICT
 */
export function assertMayConnect(
  hello: AgentHello,
  existing: FleetAgent,
  nowMs: number,
  tuning: Pick<FleetTuning, "heartbeatsMissed">,
): void {
  const isAlive = existing.connection !== null && isResponsive(existing, nowMs, tuning);
  if (hello.bootId === existing.hello.bootId) return;
  const claimed = nodeLeftTo(hello, existing.hello);
  // A host that has only moved is admitted, but a copy would request the leases of the original's servers once that is lost.
  if (claimed !== undefined && (existing.hasRunAlongside(hello.bootId, nowMs) || isAlive))
    throw new ClusterduckError(
      "CONFLICT",
      `Agent ID "${hello.id}" is in use by the host of ${claimed}. This host had that address earlier, so it is probably a copy`,
      {
        hint: "On a copy, stop the agent, move its state_dir away, and join with a new ID. If this host replaces the original, change the addresses under agent.nodes, and restart the agent",
      },
    );
  if (!isAlive || nodeLeftTo(existing.hello, hello) !== undefined) return;
  // A copy of a virtual machine has the same network identity.
  const isSameHost =
    hello.networkIdentity !== "" &&
    hello.networkIdentity === existing.hello.networkIdentity &&
    addressesLeftTo(hello, existing.hello).length === 0;
  if (isSameHost && hello.isStandby !== true && !existing.replacedBoots.has(hello.bootId)) return;
  const where = isSameHost ? "another process on the same host" : `host "${existing.hello.host}"`;
  throw new ClusterduckError(
    "CONFLICT",
    `Agent ID "${hello.id}" is in use by ${where} (boot ${existing.hello.bootId})`,
    {
      hint: isSameHost
        ? "Stop one of the two agents"
        : "Give each agent a unique ID (agent: id: …) in its configuration file",
    },
  );
}

/** The addresses that one agent's host has lost, and that the other's has. */
function addressesLeftTo({ formerAddresses }: AgentHello, { addresses }: AgentHello): readonly string[] {
  return formerAddresses.filter((address) => addresses.includes(address)).map(canonicalHost);
}

/** The address of a node that the agent declares, although it is on the other agent's host. */
function nodeLeftTo(hello: AgentHello, other: AgentHello): string | undefined {
  const left = addressesLeftTo(hello, other);
  if (left.length === 0) return undefined;
  return hello.nodes.find(({ addr }) => {
    const address = parseAddress(addr);
    return address.kind === "tcp" && left.includes(canonicalHost(address.host));
  })?.addr;
}

/**
 * Prevents impersonation: the agent's ID must be the name in its certificate. `identity` is null without TLS.
 * @throws ClusterduckError PERMISSION_DENIED
 */
function assertCertifiedId(hello: Pick<AgentHello, "id">, identity: TlsIdentity | null): void {
  if (identity === null || identity.name === hello.id) return;
  throw new ClusterduckError(
    "PERMISSION_DENIED",
    `the certificate is for ${describeIdentity(identity)}, but the agent's ID is "${hello.id}"`,
    {
      hint: `Issue a new certificate with ${issueCommand("agent", hello.id)}, or set agent.id to ${identity.name}`,
    },
  );
}

/** The protocol is compatible within a major version. @throws ClusterduckError VERSION_UNSUPPORTED */
export function assertSameMajorVersion(agentVersion: string, ownVersion: string): void {
  const major = (version: string) => /^(\d+)\./.exec(version)?.[1] ?? null;
  if (major(agentVersion) !== null && major(agentVersion) === major(ownVersion)) return;
  throw new ClusterduckError(
    "VERSION_UNSUPPORTED",
    `Agent version ${JSON.stringify(agentVersion)} is incompatible with coordinator version ${ownVersion}: the major versions must match`,
    { hint: "Upgrade the coordinators first, then the agents" },
  );
}
