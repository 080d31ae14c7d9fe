import type {
  HelloFields,
  AgentHeartbeatFields,
  AgentInbound,
  AgentStreamHooks,
  StreamSession,
} from "../../../agent/stream/stream-session.js";
import type { AgentCore } from "../../../agent/module.js";
import type { JitteredBackoff } from "../../../common/async/backoff.js";
import type { KeyedLane } from "../../../common/async/outbox.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { BackupUpdate } from "../../../common/model/redis/backup.js";
import type { LeaseRequest } from "../../../common/model/redis/lease.js";
import type { BackupQueue } from "../backup/backup-queue.js";
import type { FenceLog } from "../fencing/fence-log.js";
import type { Fencers } from "../fencing/fencers.js";
import { LeaseRecipient } from "../fencing/lease-recipient.js";
import { SwitchoverRequests } from "../pre-stop/switchover-requests.js";
import { decodeBackupOrder, encodeBackupReport } from "../wire/backup.js";
import { encodeFences } from "../wire/fences.js";
import { LeaseRequester } from "../wire/lease-changes.js";
import type { AgentSentinel } from "./sentinel.js";

/** A coordinator that returns may be the only one that can relay leases and reports, and a failover waits only `down_after`. */
const FENCING_BACKOFF = { firstMs: 200, maxMs: 1_000, jitter: [0.5, 1] } as const;
/** A duplicate agent must learn quickly that the other agent fences its Redis servers, or has exited. */
const DUPLICATE_BACKOFF = { firstMs: 1_000, maxMs: 2_000, jitter: [0.5, 1] } as const;

type StreamParts = {
  readonly core: Pick<AgentCore, "clock" | "coordinators" | "state" | "findNode">;
  readonly fencers: Fencers;
  readonly fenceLog: FenceLog;
  readonly backups: BackupQueue;
  readonly sentinel: AgentSentinel | null;
  /** Whether the assignment has a server to fence. */
  readonly isFencing: () => boolean;
};

/** The Redis messages of one connection attempt to a coordinator. */
export class AgentRedisStream implements AgentStreamHooks {
  readonly hello: HelloFields;
  readonly sendFences: () => void;
  readonly switchovers: SwitchoverRequests;
  readonly backupUpdates: KeyedLane<BackupUpdate>;
  readonly #parts: StreamParts;
  readonly #leases = new LeaseRequester();
  readonly #session: StreamSession;
  readonly #sendLeaseRequest: () => void;
  readonly #recipient = new LeaseRecipient();
  #challengeMs = 0;
  /** The agent was refused as a duplicate, and has Redis servers to fence. */
  #isDuplicateFencer = false;

  constructor(session: StreamSession, parts: StreamParts) {
    const { lanes } = session;
    const { core, fencers, fenceLog, sentinel } = parts;
    this.#parts = parts;
    this.#session = session;
    this.hello = { answersSentinel: sentinel !== null, isStandby: fencers.isStandby };
    // The request is built at send time, because the lease counts from then.
    this.#sendLeaseRequest = lanes.addFlag("leaseRequest", () => {
      const request = this.#leaseRequest();
      if (request === null) return null;
      // Failover depends on noticing quickly that a fencing agent is silent.
      session.needsFastHeartbeats = true;
      return { message: { case: "leaseRequest", value: this.#leases.encode(request) } };
    });
    this.switchovers = new SwitchoverRequests(
      lanes.addKeyed("switchoverRequest", (node: NodeRef) => ({
        message: { case: "switchoverRequest", value: { node } },
      })),
    );
    this.backupUpdates = lanes.addKeyed("backupReport", (update: BackupUpdate) => ({
      message: { case: "backupReport", value: encodeBackupReport(update) },
    }));
    this.sendFences = lanes.addFlag("fences", () => {
      const batch = { fences: fenceLog.unreported, challengeMs: this.#challengeMs };
      if (batch.fences.length === 0) return null;
      return { message: { case: "fences", value: encodeFences(batch, core.clock.monotonicMs()) } };
    });
  }

  readonly requestLease = (isResting = false): void => {
    if (!this.#recipient.claim(isResting, this.#parts.core.clock.monotonicMs())) return;
    this.#sendLeaseRequest();
    if (isResting) this.#session.shareHeartbeat();
  };

  readonly heartbeat = (): AgentHeartbeatFields => ({
    sentinelLimitReached: this.#parts.sentinel?.capacity.reachedLimit ?? 0,
  });

  readonly onInterval = (): void => this.sendFences();

  readonly backoff = ({ isRefused }: { readonly isRefused: boolean }): JitteredBackoff | null => {
    if (this.#isDuplicateFencer) return DUPLICATE_BACKOFF;
    return isRefused || this.#leaseRequest() === null ? null : FENCING_BACKOFF;
  };

  readonly receive = (message: AgentInbound): void => {
    const { core, fencers, fenceLog, backups, sentinel, isFencing } = this.#parts;
    switch (message.case) {
      case "welcome":
        this.switchovers.isSupported = message.value.acceptsSwitchovers;
        this.#leases.sendsChanges = message.value.acceptsChanges;
        return fencers.resume(core.state().nodes);
      case "lease":
        this.#recipient.onResponse();
        return fencers.onLease(this.#leases.expand(message.value));
      case "fencesRecorded":
        fenceLog.onRecorded(message.value.recorded);
        if (message.value.challengeMs === 0) return;
        this.#challengeMs = message.value.challengeMs;
        return this.sendFences();
      case "backupOrder": {
        const order = decodeBackupOrder(message.value);
        return backups.handleOrder(order, core.findNode(nodeKey(order.node))?.checks);
      }
      case "switchoverResult":
        return this.switchovers.onResult(message.value);
      case "primaries":
        return sentinel?.onPrimaries(message.value);
      case "duplicateAgent":
        // A coordinator that has accepted this agent relies on its fencing.
        if (!core.coordinators.streams().some(({ isConnected }) => isConnected))
          fencers.standBy(message.value.guardedRunIds);
        this.#isDuplicateFencer = isFencing();
        return;
      default:
        return;
    }
  };

  #leaseRequest(): LeaseRequest | null {
    const request = this.#parts.fencers.leaseRequest();
    // The leader may lift a fence in response, before the next poll has seen it.
    this.#parts.fenceLog.observe(request?.nodes ?? []);
    return request;
  }
}
