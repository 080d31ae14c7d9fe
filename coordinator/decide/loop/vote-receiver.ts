import type { MessageInitShape } from "@bufbuild/protobuf";
import type { FileTrouble } from "../../../common/config/file-trouble.js";
import { decodeFileTrouble } from "../../../common/wire/file-trouble.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { CallContext } from "../../../common/grpc/service.js";
import type { Logger } from "../../../common/logging/logger.js";
import { fromUint64, invalidMessage } from "../../../common/wire/values.js";
import type {
  LocalProxy,
  ReportOpening,
  ReportRequest,
  ReportResponseSchema,
} from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import { assertCertifiedAs, decodeMember } from "../../members/identity.js";
import type { RunningMember } from "../../members/identity.js";
import type { StateView } from "../../state/model.js";
import type { MemberVotes } from "./decision-loop.js";
import type { SelfReport } from "../../members/tier-health.js";
import { decodeReport, decodeVote } from "./vote-wire.js";

type VoteReceiverOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "status">;
  readonly state: Pick<StateView, "clusterId" | "members">;
  readonly votes: MemberVotes;
  /** Commits what a member tells of itself. @throws ClusterduckError CONFLICT when it may not be one. */
  readonly admit: (member: RunningMember) => Promise<void>;
  readonly clock: Clock;
  readonly logger: Logger;
};

type Response = MessageInitShape<typeof ReportResponseSchema>;

/** Where a member's stream is, or was. Monotonic milliseconds. */
export type Presence = {
  readonly bootId: string;
  readonly isConnected: boolean;
  readonly sinceMs: number;
};

/** What was told this long ago may be over: several heartbeats. Milliseconds. */
const STALE_MS = 5_000;

/** What another coordinator told of the proxies beside it, and when: monotonic milliseconds. */
export type ToldProxies = { readonly proxies: readonly LocalProxy[]; readonly atMs: number };

/** The leader's end of the other coordinators' reports. */
export class VoteReceiver {
  readonly #options: VoteReceiverOptions;
  readonly #presence = new Map<string, Presence>();
  /** The newest stream of each member: the one before it ends at its next message. */
  readonly #streams = new Map<string, symbol>();

  /** What each of them last said to be wrong with it. */
  readonly #reports = new Map<string, { readonly report: SelfReport; readonly atMs: number }>();

  /** What is wrong with the configuration files of those that report now. */
  readonly #fileTroubles = new Map<string, FileTrouble>();

  /** By member, the Envoys that it serves; without those that do not tell. */
  readonly #envoys = new Map<string, readonly string[]>();

  /** By member, how the proxies beside it stand. */
  readonly #localProxies = new Map<string, ToldProxies>();

  constructor(options: VoteReceiverOptions) {
    this.#options = options;
  }

  /** What a member last reported about itself. Empty once its heartbeats have stopped. */
  reportOf(id: string): SelfReport {
    const last = this.#reports.get(id);
    const isFresh = last !== undefined && this.#options.clock.monotonicMs() - last.atMs < STALE_MS;
    return isFresh ? last.report : {};
  }

  /** Of the other members' configuration files, by member, while they report. */
  fileTroubles(): ReadonlyMap<string, FileTrouble> {
    return this.#fileTroubles;
  }

  /** Which Envoys the other members serve, by member, while they report; without those that do not tell. */
  envoys(): ReadonlyMap<string, readonly string[]> {
    return this.#envoys;
  }

  /** How the proxies beside the other members stand, by member, while they report. */
  localProxies(): ReadonlyMap<string, ToldProxies> {
    return this.#localProxies;
  }

  /** Undefined: not seen since this coordinator's start. */
  presenceOf(id: string): Presence | undefined {
    return this.#presence.get(id);
  }

  async *serve(requests: AsyncIterable<ReportRequest>, context: CallContext): AsyncGenerator<Response> {
    const { votes, logger } = this.#options;
    let session: { readonly member: RunningMember; readonly stream: symbol; readonly term: number } | null =
      null;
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
          votes.heard(id);
          this.#reports.set(id, {
            report: decodeReport(message.value),
            atMs: this.#options.clock.monotonicMs(),
          });
          const ofFile = decodeFileTrouble(message.value.fileTrouble, this.#options.clock.monotonicMs());
          if (ofFile === null) this.#fileTroubles.delete(id);
          else this.#fileTroubles.set(id, ofFile);
          const { envoys, localProxies } = message.value;
          this.#localProxies.set(id, { proxies: localProxies, atMs: this.#options.clock.monotonicMs() });
          if (envoys === undefined) this.#envoys.delete(id);
          else this.#envoys.set(id, envoys.names);
          yield { message: { case: "heartbeat", value: { sequence: message.value.sequence } } };
        }
      }
    } finally {
      if (session !== null && this.#streams.get(session.member.id) === session.stream) {
        const { id, bootId } = session.member;
        this.#streams.delete(id);
        this.#reports.delete(id);
        this.#fileTroubles.delete(id);
        this.#envoys.delete(id);
        this.#localProxies.delete(id);
        this.#presence.set(id, { bootId, isConnected: false, sinceMs: this.#options.clock.monotonicMs() });
        votes.forget(id);
        logger.info("tier.member_gone", { coordinator: id });
      }
    }
  }

  /** @throws ClusterduckError when this member may not report, or not here. */
  async #open(
    opening: ReportOpening,
    context: CallContext,
  ): Promise<{ member: RunningMember; stream: symbol; term: number }> {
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
    assertLeads(this.#options, term);
    if (!log.status().members.some((each) => each.id === member.id)) {
      const removedAtMs = state.members.get(member.id)?.removedAtMs ?? null;
      const why = removedAtMs === null ? "" : `: it was removed at ${new Date(removedAtMs).toISOString()}`;
      throw new ClusterduckError("CONFLICT", `Coordinator "${member.id}" is not a member${why}`, {
        hint: "Stop it, remove its data directory, give it a new ID and join it again",
      });
    }
    await admit(member);
    assertLeads(this.#options, term);
    const stream = Symbol(member.id);
    this.#streams.set(member.id, stream);
    this.#presence.set(member.id, {
      bootId: member.bootId,
      isConnected: true,
      sinceMs: clock.monotonicMs(),
    });
    // Whatever an earlier stream said no longer counts: it is all said again on this one.
    votes.forget(member.id);
    logger.info("tier.member_reports", { coordinator: member.id, version: member.version, term });
    return { member, stream, term };
  }

  #assertCurrent(session: {
    readonly member: RunningMember;
    readonly stream: symbol;
    readonly term: number;
  }): void {
    assertLeads(this.#options, session.term);
    if (this.#streams.get(session.member.id) === session.stream) return;
    throw new ClusterduckError("CONFLICT", `Coordinator "${session.member.id}" has opened a newer stream`);
  }
}

function assertLeads({ id, log }: Pick<VoteReceiverOptions, "id" | "log">, term: number): void {
  const now = log.leadership();
  if (now.isLeader && now.term === term) return;
  const who = now.leaderId === null ? "no leader" : `the leader "${now.leaderId}"`;
  throw new ClusterduckError(
    "NOT_LEADER",
    `Coordinator "${id}" is not the leader of term ${term}: term ${now.term} has ${who}`,
  );
}
