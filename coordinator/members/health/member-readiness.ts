import type { Clock } from "../../../common/async/clock.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { GrpcTransport } from "../../log/transport/grpc-transport.js";
import type { Replica } from "../../replica/replica.js";

type MemberReadinessOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "status">;
  readonly replica: Pick<Replica, "readBarrier">;
  readonly transport: Pick<GrpcTransport, "hasAcceptedStream">;
  readonly clock: Pick<Clock, "sleep">;
};

const RETRY_MS = 200;

/** Tracks whether a Raft member has started so completely that a rolling update may stop the next one. */
export class MemberReadiness {
  readonly #options: MemberReadinessOptions;
  #hasCaughtUp = false;

  constructor(options: MemberReadinessOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the member has applied all that the leader has committed, or when `signal` aborts. Its own commit
   * index does not show that, because it never exceeds the entries that the member has received.
   */
  async catchUp(signal: AbortSignal): Promise<void> {
    const { log, replica, clock } = this.#options;
    while (!signal.aborted) {
      this.#hasCaughtUp =
        log.leadership().leaderId !== null &&
        (await replica.readBarrier().then(
          () => true,
          () => false,
        ));
      if (this.#hasCaughtUp) return;
      await clock.sleep(RETRY_MS, signal);
    }
  }

  /** Why the member is not ready. Null if it is. */
  problem(): string | null {
    const { id, log, transport } = this.#options;
    const { members } = log.status();
    const self = members.find((each) => each.id === id);
    if (self === undefined) return "not a member";
    if (!this.#hasCaughtUp) return "has not caught up with the leader since it started";
    if (self.role !== "voter") return "a learner, not a voter yet";
    // Raft also works over this member's own streams, but agents and followers could not reach it as the leader.
    const hasOtherVoters = members.some((each) => each !== self && each.role === "voter");
    return hasOtherVoters && !transport.hasAcceptedStream
      ? `no other coordinator has reached it at ${self.address} yet; check DNS and the firewall`
      : null;
  }
}
