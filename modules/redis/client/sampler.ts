/**
 * Keeps a server's status current with three sections of INFO. They can only confirm the last full status, and update its
 * figures. After any other change, the caller has to read the full status again.
 */
import { parseInfo } from "../../../common/redis/info-text.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import { parseStatus } from "../../../common/redis/status.js";
import type { ServerStatus } from "../../../common/redis/status.js";

export const SAMPLED_SECTIONS = ["replication", "persistence", "keyspace"] as const;

/** Stands for the parts of a status that stay the same while a server just works, whatever its load. */
export function outlineOf(status: ServerStatus): string {
  return [
    status.role,
    status.replicationId,
    status.previous?.id,
    status.priority,
    status.connectedReplicas,
    status.onlineReplicas.map(({ addr, isActive }) => (isActive ? addr : `${addr}?`)).join(),
    Number(status.isLinkUp),
    Number(status.isSyncing),
    Number(status.hasBacklog),
    Number(status.isWritableReplica),
    Number(status.isLoading),
    Number(status.hasAof),
    Number(status.isAofPending),
    Number(status.hasFailedToPersist),
    // The roster records the size of the AOF as a power of two.
    Math.floor(Math.log2(1 + status.aofBytes)),
  ].join(" ");
}

/** Belongs to one connection, and so to one process. */
export class Sampler {
  readonly #outline: string;
  /** As the server reports it. The status may have the node's name instead. */
  readonly #source: string;
  #status: ServerStatus;
  #reply = "";

  private constructor(status: ServerStatus, source: string) {
    this.#outline = outlineOf(status);
    this.#source = source;
    this.#status = status;
  }

  /** Null before Redis 7, whose INFO takes only one section. */
  static after(fields: InfoFields, status: ServerStatus, source: string): Sampler | null {
    return Number.parseInt(fields.get("redis_version") ?? "") >= 7 ? new Sampler(status, source) : null;
  }

  /** The status with the figures of this reply. Null if more has changed. */
  read(reply: string): ServerStatus | null {
    if (reply === this.#reply) return this.#status;
    const sampled = parseStatus(parseInfo(reply));
    if (sampled.source !== this.#source || outlineOf(sampled) !== this.#outline) return null;
    const { offset, keys, aofBytes, replicaSilencesMs, activeReplicas, linkDownMs } = sampled;
    this.#reply = reply;
    this.#status = { ...this.#status, offset, keys, aofBytes, replicaSilencesMs, activeReplicas, linkDownMs };
    return this.#status;
  }
}
