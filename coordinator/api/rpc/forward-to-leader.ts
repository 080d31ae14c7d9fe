import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { DescMethod, Message } from "@bufbuild/protobuf";
import { randomUUID } from "node:crypto";
import { ClusterduckError } from "../../../common/errors.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { decodeRequest } from "../../../common/grpc/decode-request.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { ControlService, GetStatusResponseSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { GetStatusResponse } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ForwardCallRequest } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import { assertIsMember } from "../../members/identity.js";
import type { TierCalls } from "../../members/member-clients.js";
import { ELECTION_WAIT_MS, withLeader } from "../../members/with-leader.js";
import type { LeaderCallOutcome, LeaderCallOptions } from "../../members/with-leader.js";
import { METHOD_TABLE } from "../method-table.js";

type Init = Record<string, unknown>;
export type Handler = (request: Message, context: CallContext) => Promise<Init>;

/** People ask for the status when something is wrong: then it must come at once. Milliseconds. */
const STATUS_TIMEOUT_MS = 1_000;

export type ForwardOptions = LeaderCallOptions & {
  readonly id: string;
  /** Whether the tier recognises a change that comes again by the id of its request. */
  readonly knowsRequests: () => boolean;
  /** Keeps attempts of a request that are still under way from doing anything, unless one has. */
  readonly closeRequest: (requestId: string) => Promise<void>;
};

/**
 * The control service as any member offers it: what only the leader can do or tell is passed on to it, once,
 * with who asked. `isStale` answers here, whatever this member knows.
 */
export function forwardToLeader(own: BoundService, options: ForwardOptions): BoundService {
  const handlers = Object.entries(own.handlers).map(([name, handler]) => {
    if (name === "getStatus") return [name, statusOfTier(handler as Handler, options)];
    const { kind } = METHOD_TABLE[name as ControlMethod];
    if (kind === "local") return [name, handler];
    const isChange = kind === "change";
    const method = methodOf(name);
    const forwarded: Handler = (asked, context) => {
      if ((asked as { readonly isStale?: boolean }).isStale === true)
        return (handler as Handler)(asked, context);
      const request: Message & { readonly requestId?: string } = withRequestId(asked);
      const { requestId } = request;
      const isRecognised = isChange && requestId !== undefined && options.knowsRequests();
      // One that has an id already may have been asked of another member before.
      const mayBeRepeat = requestId === (asked as typeof request).requestId;
      return withLeader(options, {
        local: () => (handler as Handler)(request, context),
        remote: (leader, signal) => forward(leader, method, request, { ...context, signal }, options.id),
        isRepeatable: !isChange || isRecognised,
        isChange,
        ...(isRecognised
          ? {
              conclude: async (end, wasLost) => {
                if (wasLost || (mayBeRepeat && leavesNoEntry(end))) await options.closeRequest(requestId);
              },
            }
          : {}),
        leaderWaitMs: ELECTION_WAIT_MS,
        signal: context.signal,
      });
    };
    return [name, forwarded];
  });
  return { ...own, handlers: Object.fromEntries(handlers) as BoundService["handlers"] };
}

/** What was refused, or found to be so already, may have been so before the log was asked. */
function leavesNoEntry(end: LeaderCallOutcome<Init>): boolean {
  if ("answer" in end) return end.answer["isUnchanged"] === true;
  const { thrown } = end;
  return thrown instanceof ClusterduckError && (thrown.code === "NOT_FOUND" || thrown.code === "CONFLICT");
}

/** Whoever makes no id of its own asks once, and every attempt of ours to do it has one. */
function withRequestId(request: Message & { readonly requestId?: string }): Message {
  if (request.requestId !== "") return request;
  const named: typeof request = { ...request, requestId: randomUUID() };
  return named;
}

/**
 * The leader's end. Never forwards again: whoever asked looks for the leader anew.
 * @throws ClusterduckError PERMISSION_DENIED, NOT_LEADER, INVALID_ARGUMENT, and whatever the method throws.
 */
export function answerForwarded(
  own: BoundService,
  log: LeaderCallOptions["log"] & Pick<ReplicatedLog, "status">,
): (request: ForwardCallRequest, context: CallContext) => Promise<{ response: Uint8Array }> {
  return async ({ method: name, request, caller, forwardedBy, clusters }, context) => {
    assertIsMember(log, context.identity);
    const method = methodOf(name);
    if (METHOD_TABLE[name as ControlMethod].kind === "local" && name !== "getStatus")
      throw new ClusterduckError("INVALID_ARGUMENT", `Method ${name} cannot be forwarded to the leader`);
    const { isLeader, leaderId } = log.leadership();
    const from = context.identity?.name ?? forwardedBy;
    // The leader has every member reload its own proxies.
    const isOwnPart = name === "reloadBalancer" && from === leaderId;
    if (!isLeader && !isOwnPart) {
      throw new ClusterduckError(
        "NOT_LEADER",
        `This coordinator is not the leader: ${leaderId === null ? "no leader is elected" : `the leader is ${leaderId}`}`,
      );
    }
    const handler = own.handlers[name] as Handler;
    // For the record: who asked is the word of the one that passes it on, but who that is, its certificate says.
    const asker = `${caller} via ${from}`;
    const who = { ...context.who, clusters: clusters.length === 0 ? null : clusters };
    const answer = await handler(decodeRequest(method.input, request), { ...context, caller: asker, who });
    return { response: toBinary(method.output, create(method.output, answer)) };
  };
}

/** The leader's view with this member's own standing; its own view alone when the leader does not answer. */
function statusOfTier(handler: Handler, options: ForwardOptions): Handler {
  return async (request, context) => {
    const { leaderId, isLeader } = options.log.leadership();
    const own = (await handler(request, context)) as Partial<GetStatusResponse>;
    if (isLeader || leaderId === null) return own;
    try {
      const { response } = await options.clients
        .to(leaderId)
        .forwardCall(
          callOf("getStatus", toBinary(methodOf("getStatus").input, request), context, options.id),
          { signal: context.signal, timeoutMs: STATUS_TIMEOUT_MS },
        );
      const { coordinatorId, version, appliedIndex, commitIndex, uptimeSeconds } = own;
      const theirs = fromBinary(GetStatusResponseSchema, response);
      return { ...theirs, coordinatorId, version, appliedIndex, commitIndex, uptimeSeconds };
    } catch {
      // Perhaps it leads no more, and this member has noticed that meanwhile.
      const late = (await handler(request, context)) as Partial<GetStatusResponse>;
      if (late.leaderId !== leaderId) return late;
      const headline = `The leader, ${leaderId}, is not responding. This status is from ${options.id} and may be out of date.`;
      const silent = {
        severity: "error",
        subject: "coordinators",
        message: `The leader, ${leaderId}, is not responding to ${options.id}`,
        hint: "Try again in a moment: if the leader has failed, a new leader is elected",
      };
      return { ...late, headline, problems: [silent, ...(late.problems ?? [])] };
    }
  };
}

/** Has another member do it. */
export async function forward(
  member: TierCalls,
  method: DescMethod,
  request: Message,
  context: CallContext,
  id: string,
): Promise<Init> {
  const call = callOf(method.localName, toBinary(method.input, request), context, id);
  const { response } = await member.forwardCall(call, { signal: context.signal });
  return fromBinary(method.output, response);
}

function callOf(method: string, request: Uint8Array, context: CallContext, id: string) {
  const { caller, who } = context;
  return { method, request, caller, forwardedBy: id, clusters: [...(who.clusters ?? [])] };
}

/** By the name in our code. @throws ClusterduckError INVALID_ARGUMENT */
function methodOf(localName: string): DescMethod {
  const found = ControlService.methods.find((method) => method.localName === localName);
  if (found !== undefined) return found;
  throw new ClusterduckError("INVALID_ARGUMENT", `The control service has no method ${localName}`, {
    hint: "Upgrade all coordinators to the same version",
  });
}
