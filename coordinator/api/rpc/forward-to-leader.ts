import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import type { DescMethod, Message } from "@bufbuild/protobuf";
import { randomUUID } from "node:crypto";
import { ClusterduckError } from "../../../common/errors.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { decodeRequest } from "../../../common/grpc/codec/decode-request.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import {
  ControlService,
  GetStatusResponseSchema,
  ProblemSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { GetStatusResponse } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ForwardCallRequest } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import { assertIsMember } from "../../members/identity.js";
import type { TierCalls } from "../../members/member-clients.js";
import { ELECTION_WAIT_MS, withLeader } from "../../members/with-leader.js";
import type { LeaderCallOutcome, LeaderCallOptions } from "../../members/with-leader.js";
import type { ObservedProblem } from "../../members/health/tier-health.js";
import { METHOD_TABLE } from "../method-table.js";
import { mergeProblems } from "../status/problems/merge-problems.js";

type Init = Record<string, unknown>;
export type UnaryControlHandler = (request: Message, context: CallContext) => Promise<Init>;

/** Short, because operators request the status during outages and need a prompt response. */
const STATUS_TIMEOUT_MS = 1_000;

export type LeaderForwardOptions = LeaderCallOptions & {
  readonly id: string;
  /** The problems that only this coordinator can see. */
  readonly observedProblems: () => readonly ObservedProblem[];
  /** Whether the coordinators deduplicate changes by request ID at the current feature level. */
  readonly deduplicatesRequests: () => boolean;
  /** Prevents the request's attempts that are still in flight from taking effect, unless one already has. */
  readonly closeRequest: (requestId: string) => Promise<void>;
};

/**
 * Wraps the control service so that changes and leader queries are forwarded to the leader, in one hop and with the
 * caller's identity. A request with `isStale` is always handled locally.
 */
export function forwardToLeader(local: BoundService, options: LeaderForwardOptions): BoundService {
  const handlers = Object.entries(local.handlers).map(([name, handler]) => {
    if (name === "getStatus") return [name, statusFromLeader(handler as UnaryControlHandler, options)];
    const { kind } = METHOD_TABLE[name as ControlMethod];
    if (kind === "local") return [name, handler];
    const isChange = kind === "change";
    const method = methodOf(name);
    const forwarded: UnaryControlHandler = (original, context) => {
      if ((original as { readonly isStale?: boolean }).isStale === true)
        return (handler as UnaryControlHandler)(original, context);
      const request: Message & { readonly requestId?: string } = withRequestId(original);
      const { requestId } = request;
      const isDeduplicated = isChange && requestId !== undefined && options.deduplicatesRequests();
      // A request that arrived with an ID may already have been sent to another coordinator.
      const mayBeRetry = requestId === (original as typeof request).requestId;
      // The leader steps down before it responds to a transfer. A named successor can confirm it instead.
      const isNamedTransfer = name === "transferLeadership" && "to" in request && request.to !== "";
      return withLeader(options, {
        local: () => (handler as UnaryControlHandler)(request, context),
        remote: (leader, signal) => forwardTo(leader, method, request, { ...context, signal }, options.id),
        isRepeatable: !isChange || isDeduplicated || isNamedTransfer,
        isChange,
        ...(isDeduplicated
          ? {
              conclude: async (outcome, wasLost) => {
                if (wasLost || (mayBeRetry && leavesNoEntry(outcome))) await options.closeRequest(requestId);
              },
            }
          : {}),
        leaderWaitMs: ELECTION_WAIT_MS,
        signal: context.signal,
      });
    };
    return [name, forwarded];
  });
  return { ...local, handlers: Object.fromEntries(handlers) as BoundService["handlers"] };
}

/** A rejected or "unchanged" call may have ended without a log entry, so its request ID is not recorded. */
function leavesNoEntry(outcome: LeaderCallOutcome<Init>): boolean {
  if ("answer" in outcome) return outcome.answer["isUnchanged"] === true;
  const { thrown } = outcome;
  return thrown instanceof ClusterduckError && (thrown.code === "NOT_FOUND" || thrown.code === "CONFLICT");
}

/** Adds a request ID if the client sent none, so that this coordinator's own retries are idempotent. */
function withRequestId(request: Message & { readonly requestId?: string }): Message {
  if (request.requestId !== "") return request;
  const withId: typeof request = { ...request, requestId: randomUUID() };
  return withId;
}

/**
 * Handles a forwarded call on the leader. It never forwards again: on NOT_LEADER, the sender retries.
 * @throws ClusterduckError PERMISSION_DENIED, NOT_LEADER, INVALID_ARGUMENT, or the method's own errors.
 */
export function handleForwarded(
  local: BoundService,
  log: LeaderCallOptions["log"] & Pick<ReplicatedLog, "status">,
): (request: ForwardCallRequest, context: CallContext) => Promise<{ response: Uint8Array }> {
  return async ({ method: name, request, caller, forwardedBy, clusters }, context) => {
    assertIsMember(log, context.identity);
    const method = methodOf(name);
    if (METHOD_TABLE[name as ControlMethod].kind === "local" && name !== "getStatus")
      throw new ClusterduckError("INVALID_ARGUMENT", `Method ${name} cannot be forwarded to the leader`);
    const { isLeader, leaderId } = log.leadership();
    const from = context.identity?.name ?? forwardedBy;
    // The exception: the leader forwards a reload to every follower, which then reloads its own proxies.
    const isReloadFromLeader = name === "reloadBalancer" && from === leaderId;
    if (!isLeader && !isReloadFromLeader) {
      throw new ClusterduckError(
        "NOT_LEADER",
        `This coordinator is not the leader: ${leaderId === null ? "no leader is elected" : `the leader is ${leaderId}`}`,
      );
    }
    const handler = local.handlers[name] as UnaryControlHandler;
    // For the audit log: the forwarder reports the caller, and its certificate identifies the forwarder.
    const requester = `${caller} via ${from}`;
    const who = { ...context.who, clusters: clusters.length === 0 ? null : clusters };
    const result = await handler(decodeRequest(method.input, request), {
      ...context,
      caller: requester,
      who,
    });
    return { response: toBinary(method.output, create(method.output, result)) };
  };
}

/**
 * Returns the leader's status with this coordinator's own details. If the leader fails, returns the local status with
 * an error, so that the local view never passes for the complete one.
 */
function statusFromLeader(handler: UnaryControlHandler, options: LeaderForwardOptions): UnaryControlHandler {
  return async (request, context) => {
    const call = forwardRequestOf(
      "getStatus",
      toBinary(methodOf("getStatus").input, request),
      context,
      options.id,
    );
    const failedLeaders: string[] = [];
    // A second round queries a leader that was elected during the first.
    for (;;) {
      const local = (await handler(request, context)) as Partial<GetStatusResponse>;
      const { leaderId = "", coordinatorId, version, appliedIndex, commitIndex, uptimeSeconds } = local;
      if (options.log.leadership().isLeader || leaderId === "") return local;
      if (failedLeaders.includes(leaderId)) return withSilentLeader(local, leaderId, options.id);
      try {
        const { response } = await options.clients
          .to(leaderId)
          .forwardCall(call, { signal: context.signal, timeoutMs: STATUS_TIMEOUT_MS });
        const status = fromBinary(GetStatusResponseSchema, response);
        // An older leader ignores the problems in this coordinator's heartbeats.
        const observed = options.observedProblems().map((problem) => create(ProblemSchema, problem));
        const problems = mergeProblems(status.problems, observed);
        return { ...status, problems, coordinatorId, version, appliedIndex, commitIndex, uptimeSeconds };
      } catch {
        failedLeaders.push(leaderId);
      }
    }
  };
}

function withSilentLeader(local: Partial<GetStatusResponse>, leaderId: string, id: string): Init {
  const headline = `The leader, ${leaderId}, is not responding. This status is from ${id} and may be out of date.`;
  const problem = {
    severity: "error",
    subject: "coordinators",
    message: `The leader, ${leaderId}, is not responding to ${id}`,
    consequence: "Problems that only the leader knows, such as blocked failovers, are not listed",
    hint: "Try again in a moment: if the leader has failed, a new leader is elected",
  };
  return { ...local, headline, problems: [problem, ...(local.problems ?? [])] };
}

/** Calls a control method on another coordinator. `id` is the ID of this, the forwarding, coordinator. */
export async function forwardTo(
  member: TierCalls,
  method: DescMethod,
  request: Message,
  context: CallContext,
  id: string,
): Promise<Init> {
  const call = forwardRequestOf(method.localName, toBinary(method.input, request), context, id);
  const { response } = await member.forwardCall(call, { signal: context.signal });
  return fromBinary(method.output, response);
}

function forwardRequestOf(method: string, request: Uint8Array, context: CallContext, id: string) {
  const { caller, who } = context;
  return { method, request, caller, forwardedBy: id, clusters: [...(who.clusters ?? [])] };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
function methodOf(localName: string): DescMethod {
  const found = ControlService.methods.find((method) => method.localName === localName);
  if (found !== undefined) return found;
  throw new ClusterduckError("INVALID_ARGUMENT", `The control service has no method ${localName}`, {
    hint: "Upgrade all coordinators to the same version",
  });
}
