import type { MessageOf, RequestId } from "./message.js";
import type { LocalMember } from "./local-member.js";

/** A unique map key for a request. The number comes first, so a space in the client name is harmless. */
export function requestKey({ client, sequence }: RequestId): string {
  return `${sequence} ${client}`;
}

type Kind = "read" | "proposal";
type Pending = { readonly kind: Kind; readonly request: RequestId; ageTicks: number };

/**
 * Requests that this member forwarded to the leader and that await a reply. Each is sent once. It fails when the leader
 * changes or after an election timeout, and the caller decides whether to retry.
 */
export class ForwardedRequests {
  readonly #self: LocalMember;
  readonly #pending = new Map<string, Pending>();

  constructor(self: LocalMember) {
    this.#self = self;
  }

  propose(request: RequestId, payload: Uint8Array): void {
    const { leaderId, outbox } = this.#self;
    if (leaderId === null) {
      outbox.forwarded.push({ request, outcome: { kind: "refused", reason: "notLeader" } });
    } else {
      this.#add("proposal", request);
      this.#self.send(leaderId, { kind: "propose", request, payload });
    }
  }

  read(request: RequestId): void {
    const { leaderId, outbox } = this.#self;
    if (leaderId === null) {
      outbox.reads.push({ request, kind: "failed" });
    } else {
      this.#add("read", request);
      this.#self.send(leaderId, { kind: "readIndex", request });
    }
  }

  onProposeReply({ request, outcome }: MessageOf<"proposeReply">): void {
    if (this.#removePending("proposal", request)) this.#self.outbox.forwarded.push({ request, outcome });
  }

  onReadIndexReply({ request, index }: MessageOf<"readIndexReply">): void {
    if (!this.#removePending("read", request)) return;
    this.#self.outbox.reads.push(
      index === null ? { request, kind: "failed" } : { request, kind: "confirmed", index },
    );
  }

  tick(): void {
    const { electionTicks } = this.#self.config;
    for (const pending of this.#pending.values()) pending.ageTicks++;
    this.#failWhere((pending) => pending.ageTicks >= electionTicks);
  }

  /** Fails all pending requests when the leader is lost. */
  abandon(): void {
    this.#failWhere(() => true);
  }

  #add(kind: Kind, request: RequestId): void {
    this.#pending.set(`${kind} ${requestKey(request)}`, { kind, request, ageTicks: 0 });
  }

  /** Removes a pending request. Returns false if it is not pending, as with a duplicate reply. */
  #removePending(kind: Kind, request: RequestId): boolean {
    return this.#pending.delete(`${kind} ${requestKey(request)}`);
  }

  #failWhere(shouldFail: (pending: Pending) => boolean): void {
    const { outbox } = this.#self;
    for (const [key, pending] of this.#pending) {
      if (!shouldFail(pending)) continue;
      this.#pending.delete(key);
      const { kind, request } = pending;
      if (kind === "read") outbox.reads.push({ request, kind: "failed" });
      else outbox.forwarded.push({ request, outcome: { kind: "unknown" } });
    }
  }
}
