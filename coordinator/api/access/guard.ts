import type { DescMethod, Message } from "@bufbuild/protobuf";
import type { Caller } from "../../../common/auth/roles.js";
import { ClusterduckError, hasCode } from "../../../common/errors.js";
import { withSocketAdvice } from "../../../common/grpc/sockets/plain-port.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { truncate } from "../../../common/text/truncate.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { clusterConfig } from "../../state/state.js";
import type { AuditNotes } from "./audit-notes.js";
import { usageNote, refusalNote } from "./audit-notes.js";
import type { CallerRateLimiter } from "./rate-limiter.js";
import { requiredClusterOf, isAuditedByGuard, authorizationError } from "./authorization.js";
import type { CredentialWatcher } from "./credential-watcher.js";
import { maskThrown } from "./mask-text.js";
import type { MaskContext } from "./mask-text.js";
import { isMessageVisible, redact } from "./redact.js";

type Init = Record<string, unknown>;

const SUBJECT_CHARS_MAX = 200;

export type GuardOptions = MaskContext & {
  readonly rateLimiter: Pick<CallerRateLimiter, "chargeRequest" | "openStream">;
  readonly notes: Pick<AuditNotes, "add">;
  readonly credentialWatcher: Pick<CredentialWatcher, "watch">;
};

/** Wraps the control service with rate limiting, authorization, auditing and response filtering. */
export function guardService(service: BoundService, options: GuardOptions): BoundService {
  const handlers = service.desc.methods.map((method) => [
    method.localName,
    method.methodKind === "unary"
      ? guardUnary(service, method, options)
      : guardStream(service, method, options),
  ]);
  return { ...service, handlers: Object.fromEntries(handlers) as BoundService["handlers"] };
}

function guardUnary({ handlers }: BoundService, method: DescMethod, options: GuardOptions) {
  const name = method.localName as ControlMethod;
  const handler = handlers[name] as (request: Message, context: CallContext) => Promise<Init>;
  return async (request: Message, context: CallContext): Promise<Init> => {
    const { who } = context;
    admit(context, name, request, options);
    const response = await Promise.resolve(handler(request, context)).catch((thrown: unknown) => {
      throw redactError(who, thrown, requiredClusterOf(name, request), options);
    });
    if (isAuditedByGuard(name, request)) options.notes.add(usageNote(who, describeCall(name, request)));
    return redact(who, method.output, response, options);
  };
}

function guardStream({ handlers }: BoundService, method: DescMethod, options: GuardOptions) {
  const name = method.localName as ControlMethod;
  const handler = handlers[name] as (request: Message, context: CallContext) => AsyncIterable<Init>;
  return async function* (request: Message, context: CallContext): AsyncGenerator<Init> {
    const { who } = context;
    admit(context, name, request, options);
    if (isAuditedByGuard(name, request)) options.notes.add(usageNote(who, name));
    const closeStream = options.rateLimiter.openStream(who);
    const credentialsEnded = new AbortController();
    const stopWatching = options.credentialWatcher.watch(who, () => credentialsEnded.abort());
    const signal = AbortSignal.any([context.signal, credentialsEnded.signal]);
    try {
      for await (const response of handler(request, { ...context, signal })) {
        if (credentialsEnded.signal.aborted) break;
        const [field] = method.output.fields;
        const payload = (field && response[field.localName]) ?? {};
        if (field?.fieldKind !== "message" || isMessageVisible(who, field.message, payload as Init))
          yield redact(who, method.output, response, options);
      }
      if (credentialsEnded.signal.aborted)
        throw new ClusterduckError(
          "UNAUTHENTICATED",
          `The credentials of ${who.name} have expired or were revoked`,
        );
    } catch (thrown) {
      throw redactError(who, thrown, requiredClusterOf(name, request), options);
    } finally {
      stopWatching();
      closeStream();
    }
  };
}

function admit(context: CallContext, name: ControlMethod, request: Message, options: GuardOptions): void {
  const { who, untriedSocket = null } = context;
  options.rateLimiter.chargeRequest(who);
  const denial = authorizationError(who, name, requiredClusterOf(name, request));
  if (denial === null) return;
  options.notes.add(refusalNote(who, describeCall(name, request), denial.message));
  throw untriedSocket === null ? denial : withSocketAdvice(denial, untriedSocket);
}

function describeCall(name: ControlMethod, request: Message): string {
  return [name, ...auditSubjectOf(request)].join(" ");
}

/** The error for an unknown cluster lists all clusters, and a token can be limited to one that was removed. */
function redactError(
  who: Caller,
  thrown: unknown,
  cluster: string | null,
  { replica, secrets }: MaskContext,
): unknown {
  const isUnknown = cluster !== null && clusterConfig(replica.state, cluster) === undefined;
  if (who.clusters !== null && isUnknown && hasCode(thrown, "NOT_FOUND"))
    return new ClusterduckError("NOT_FOUND", `No cluster ${JSON.stringify(cluster)}`, {
      hint: "duckctl clusters list",
    });
  return who.role === "admin" ? thrown : maskThrown(thrown, secrets);
}

/** The node, trigger or other object that a request refers to, truncated for the audit log. Empty if there is none. */
export function auditSubjectOf(request: Message): readonly string[] {
  const { node, cluster, trigger, name, id, to } = request as {
    readonly cluster?: string;
    readonly trigger?: string;
    readonly node?: { readonly cluster: string; readonly addr: string };
    readonly name?: string;
    readonly id?: string;
    readonly to?: string | bigint;
  };
  const triggerKey = trigger ? `${cluster}/${trigger}` : undefined;
  const subject =
    node === undefined ? String(triggerKey ?? name ?? id ?? to ?? "") : `${node.cluster}/${node.addr}`;
  return subject === "" ? [] : [truncate(subject, SUBJECT_CHARS_MAX)];
}
