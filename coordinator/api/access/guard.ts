import type { DescMethod, Message } from "@bufbuild/protobuf";
import { describeCaller } from "../../../common/auth/roles.js";
import type { Caller } from "../../../common/auth/roles.js";
import { ClusterduckError } from "../../../common/errors.js";
import { withSocketAdvice } from "../../../common/grpc/plain-port.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { truncate } from "../../../common/text/truncate.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import type { AuditNotes } from "./audit-notes.js";
import { hostOf } from "./allowances.js";
import type { Allowances } from "./allowances.js";
import { clusterOf, isNoted, refusalOf } from "./needs.js";
import type { Stays } from "./stays.js";
import { isVisible, within } from "./within.js";

type Init = Record<string, unknown>;

/** Of what a request names, in the audit trail. Characters. */
const SUBJECT_MAX = 200;

export type GuardOptions = {
  readonly allowances: Pick<Allowances, "request" | "stream">;
  readonly notes: Pick<AuditNotes, "add">;
  readonly stays: Pick<Stays, "begin">;
};

/** The control service for those who are not all allowed everything. */
export function guard(service: BoundService, options: GuardOptions): BoundService {
  const handlers = service.desc.methods.map((method) => [
    method.localName,
    method.methodKind === "unary" ? unary(service, method, options) : streaming(service, method, options),
  ]);
  return { ...service, handlers: Object.fromEntries(handlers) as BoundService["handlers"] };
}

function unary({ handlers }: BoundService, method: DescMethod, options: GuardOptions) {
  const name = method.localName as ControlMethod;
  const handler = handlers[name] as (request: Message, context: CallContext) => Promise<Init>;
  return async (request: Message, context: CallContext): Promise<Init> => {
    const { who } = context;
    assertMay(context, name, request, options);
    const answer = await handler(request, context);
    if (isNoted(name, request)) {
      const what = [name, ...subjectOf(request)].join(" ");
      options.notes.add({ by: byOf(who), what, why: "", isRefused: false });
    }
    return within(who, method.output, answer);
  };
}

function streaming({ handlers }: BoundService, method: DescMethod, options: GuardOptions) {
  const name = method.localName as ControlMethod;
  const handler = handlers[name] as (request: Message, context: CallContext) => AsyncIterable<Init>;
  return async function* (request: Message, context: CallContext): AsyncGenerator<Init> {
    const { who } = context;
    assertMay(context, name, request, options);
    if (isNoted(name, request)) options.notes.add({ by: byOf(who), what: name, why: "", isRefused: false });
    const end = options.allowances.stream(who);
    const over = new AbortController();
    const leave = options.stays.begin(who, () => over.abort());
    const signal = AbortSignal.any([context.signal, over.signal]);
    try {
      for await (const answer of handler(request, { ...context, signal })) {
        if (over.signal.aborted) break;
        const [part] = method.output.fields;
        const isWhole = part?.fieldKind !== "message";
        if (isWhole || isVisible(who, part.message, answer[part.localName] as Init))
          yield within(who, method.output, answer);
      }
      if (over.signal.aborted)
        throw new ClusterduckError(
          "UNAUTHENTICATED",
          `The credentials of ${who.name} have expired or were revoked`,
        );
    } finally {
      leave();
      end();
    }
  };
}

function assertMay(context: CallContext, name: ControlMethod, request: Message, options: GuardOptions): void {
  const { who, untriedSocket = null } = context;
  options.allowances.request(who);
  const refusal = refusalOf(who, name, clusterOf(name, request));
  if (refusal !== null) {
    const what = [name, ...subjectOf(request)].join(" ");
    options.notes.add({ by: byOf(who), what, why: refusal.message, isRefused: true });
    throw untriedSocket === null ? refusal : withSocketAdvice(refusal, untriedSocket);
  }
}

export function byOf({ name, from }: Pick<Caller, "name" | "from">): string {
  return describeCaller({ name, from: hostOf(from) });
}

/** What a request names, as short as the trail needs it. */
export function subjectOf(request: Message): readonly string[] {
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
  return subject === "" ? [] : [truncate(subject, SUBJECT_MAX)];
}
