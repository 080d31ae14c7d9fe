import type { MessageInitShape } from "@bufbuild/protobuf";
import type { FileTrouble } from "../../../common/config/files/file-trouble.js";
import { decodeFileTrouble } from "../../../common/wire/file-trouble.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { CallContext } from "../../../common/grpc/service.js";
import type { Logger } from "../../../common/logging/logger.js";
import { fromUint64, invalidMessage } from "../../../common/wire/values.js";
import type {
  LocalProxy,
  ReportHeartbeat,
  ReportOpening,
  ReportRequest,
  ReportResponseSchema,
} from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import { assertCertifiedAs, decodeMember } from "../../members/identity.js";
import type { RunningMember } from "../../members/identity.js";
import type { StateView } from "../../state/model.js";
import type { MemberVotes } from "./decision-loop.js";
import type { SelfReport } from "../../members/health/tier-health.js";
import { decodeSelfReport, decodeVote } from "./vote-wire.js";

type VoteReceiverOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "status">;
  readonly state: Pick<StateView, "clusterId" | "members">;
  readonly votes: MemberVotes;
  /** Commits a coordinator's details. @throws ClusterduckError CONFLICT if it is not allowed to be a member. */
  readonly admit: (member: RunningMember) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
};

type Response = MessageInitShape<typeof ReportResponseSchema>;
type VoteSession = { readonly member: RunningMember; readonly term: number };

/** The state of a member's vote stream. `sinceMs` is monotonic. */
export type MemberPresence = {
  readonly bootId: string;
  readonly isConnected: boolean;
  readonly sinceMs: number;
};

/** A self-report expires after this time, which is several heartbeats. */
const SELF_REPORT_TTL_MS = 5_000;

/** Another coordinator's report on its local proxies, and its monotonic time of arrival. */
export type ReportedProxies = { readonly proxies: readonly LocalProxy[]; readonly atMs: number };

/** The leader's side of the streams on which followers send their votes and heartbeats. */
export class VoteReceiver {
  readonly #options: VoteReceiverOptions;
  readonly #presence = new Map<string, MemberPresence>();
  /** The newest stream of each member. An older stream fails at its next message. */
  readonly #streams = new Map<string, VoteSession>();

  readonly #reports = new Map<string, { readonly report: SelfReport; readonly atMs: number }>();

  readonly #fileTroubles = new Map<string, FileTrouble>();
  /** The Envoys that each connected member serves. Members that do not report them are absent. */
  readonly envoys = new Map<string, readonly string[]>();
  /** The status of each connected member's local proxies. */
  readonly localProxies = new Map<string, ReportedProxies>();

  constructor(options: VoteReceiverOptions) {
    this.#options = options;
  }

  /** What a member last reported about itself. Empty once its heartbeats have stopped. */
  reportOf(id: string): SelfReport {
    return this.#freshReportOf(id) ?? {};
  }

  /** Problems with the configuration files of the members that still send heartbeats, by member. */
  get fileTroubles(): ReadonlyMap<string, FileTrouble> {
    return new Map([...this.#fileTroubles].filter(([id]) => this.#freshReportOf(id) !== null));
  }

  #freshReportOf(id: string): SelfReport | null {
    const last = this.#reports.get(id);
    const isFresh = last !== undefined && this.#options.clock.monotonicMs() - last.atMs < SELF_REPORT_TTL_MS;
    return isFresh ? last.report : null;
  }

  /** The state of a member's stream. Undefined if it has not connected since this coordinator started. */
  presenceOf(id: string): MemberPresence | undefined {
    return this.#presence.get(id);
  }

  async *serve(requests: AsyncIterable<ReportRequest>, context: CallContext): AsyncGenerator<Response> {
    const { votes, logger } = this.#options;
    let session: VoteSession | null = null;
    try {
      for await (const { message } of requests) {
        if (session === null) {
          if (message.case !== "opening") {
            throw invalidMessage(`the first message is ${message.case ?? "empty"}, expected opening`);
          }
          session = await this.#open(message.value, context);
          yield { message: { case: "welcome", value: { term: BigInt(session.term) } } };
          continue;
        }
        this.#assertCurrent(session);
        const { id } = session.member;
        if (message.case === "votes") {
          for (const wire of message.value.votes) {
            const { node, vote } = decodeVote(wire, id);
            votes.vote(node, vote);
          }
        } else if (message.case === "heartbeat") {
          votes.renew(id);
          this.#recordHeartbeat(id, message.value);
          yield { message: { case: "heartbeat", value: { sequence: message.value.sequence } } };
        }
      }
    } finally {
      if (session !== null && this.#streams.get(session.member.id) === session) {
        const { id, bootId } = session.member;
        this.#streams.delete(id);
        this.#reports.delete(id);
        this.#fileTroubles.delete(id);
        this.envoys.delete(id);
        this.localProxies.delete(id);
        this.#presence.set(id, { bootId, isConnected: false, sinceMs: this.#options.clock.monotonicMs() });
        votes.forget(id);
        logger.info("tier.member_gone", { coordinator: id });
      }
    }
  }

  #recordHeartbeat(id: string, heartbeat: ReportHeartbeat): void {
    const atMs = this.#options.clock.monotonicMs();
    this.#reports.set(id, { report: decodeSelfReport(heartbeat), atMs });
    const fileTrouble = decodeFileTrouble(heartbeat, atMs);
    if (fileTrouble === null) this.#fileTroubles.delete(id);
    else this.#fileTroubles.set(id, fileTrouble);
    this.localProxies.set(id, { proxies: heartbeat.localProxies, atMs });
    if (heartbeat.envoys === undefined) this.envoys.delete(id);
    else this.envoys.set(id, heartbeat.envoys.names);
  }

  /**
   * Accepts a follower's stream.
   * @throws ClusterduckError if the sender is not a member, or this coordinator is not the leader of its term.
   */
  async #open(opening: ReportOpening, context: CallContext): Promise<VoteSession> {
    const { id, log, state, votes, clock, logger, admit } = this.#options;
    const member = decodeMember(opening.member);
    assertCertifiedAs(member.id, context.identity);
    const term = fromUint64(opening.term, "a term");
    if (opening.clusterId !== "" && opening.clusterId !== state.clusterId) {
      throw new ClusterduckError(
        "CONFLICT",
        `Coordinators "${id}" and "${member.id}" belong to different installations (cluster IDs ${state.clusterId} and ${opening.clusterId})`,
      );
    }
    assertIsLeader(this.#options, term);
    if (!log.status().members.some((each) => each.id === member.id)) {
      const removedAtMs = state.members.get(member.id)?.removedAtMs ?? null;
      const removalNote =
        removedAtMs === null ? "" : `: it was removed at ${new Date(removedAtMs).toISOString()}`;
      throw new ClusterduckError("CONFLICT", `Coordinator "${member.id}" is not a member${removalNote}`, {
        hint: "Stop it, remove its data directory, give it a new ID and join it again",
      });
    }
    await admit(member);
    assertIsLeader(this.#options, term);
    const session = { member, term };
    this.#streams.set(member.id, session);
    this.#presence.set(member.id, {
      bootId: member.bootId,
      isConnected: true,
      sinceMs: clock.monotonicMs(),
    });
    // The member sends all its votes again on the new stream.
    votes.forget(member.id);
    logger.info("tier.member_reports", { coordinator: member.id, version: member.version, term });
    return session;
  }

  #assertCurrent(session: VoteSession): void {
    assertIsLeader(this.#options, session.term);
    if (this.#streams.get(session.member.id) === session) return;
    throw new ClusterduckError("CONFLICT", `Coordinator "${session.member.id}" has opened a newer stream`);
  }
}

function assertIsLeader({ id, log }: Pick<VoteReceiverOptions, "id" | "log">, term: number): void {
  const current = log.leadership();
  if (current.isLeader && current.term === term) return;
  const leader = current.leaderId === null ? "no leader" : `the leader "${current.leaderId}"`;
  throw new ClusterduckError(
    "NOT_LEADER",
    `Coordinator "${id}" is not the leader of term ${term}: term ${current.term} has ${leader}`,
  );
}
