import { ResponderBuilder, ServerInterceptingCall, ServerListenerBuilder } from "@grpc/grpc-js";
import type { Metadata, ServerInterceptingCallInterface, ServerInterceptor } from "@grpc/grpc-js";
import { ClusterduckError } from "../errors.js";
import type { Logger } from "../logger.js";
import { describeIdentity } from "../tls/identity.js";
import type { TlsView } from "../tls/source.js";
import { socketHint } from "../net/local-socket.js";
import { authorise } from "./authorise.js";
import { tokenOf } from "./caller.js";
import type { ReadToken, Way } from "./caller.js";
import { callerCertificate } from "./caller-identity.js";
import type { BoundService } from "./service.js";
import { methodPath } from "./service.js";
import { RefusalLog } from "./refusals.js";
import { UnfinishedMessages } from "./unfinished-messages.js";
import { grpcStatus } from "./serve-call.js";

export type GateOptions = {
  readonly logger: Logger;
  readonly services: readonly BoundService[];
  readonly tls?: TlsView | null;
  readonly hasSocket?: boolean;
  readonly readToken?: ReadToken;
  /** Why a connection's certificate lets nobody in; null: it does. */
  readonly refusalOf: (peer: string) => ClusterduckError | null;
  /** A token has let it in instead. */
  readonly admit: (peer: string) => void;
  readonly isStarting: () => boolean;
};

/** Answers whoever may not call before anything of what it sends is read. */
export function gate(way: Way, options: GateOptions): ServerInterceptor {
  const { services, logger, readToken } = options;
  const tls = options.tls ?? null;
  const refusalLog = new RefusalLog(logger);
  const callers = new Map<string, BoundService["callers"]>(
    services.map((service) => [service.desc.typeName, service.callers]),
  );
  const forSelf = new Set(
    services.flatMap(({ desc, forSelf: names }) =>
      desc.methods.filter(({ localName }) => names.includes(localName)).map(methodPath),
    ),
  );
  const refusalFor = (
    path: string,
    metadata: Metadata,
    call: ServerInterceptingCallInterface,
  ): ClusterduckError | null => {
    const service = path.split("/")[1] ?? "";
    const takes = callers.get(service) ?? null;
    if (takes === "anybody") return null;
    const isForOperators = takes?.includes("client") ?? true;
    const token = tokenOf(metadata);
    if (token !== null && readToken !== undefined && isForOperators) {
      const refusal = tokenRefusal(() => readToken(token, call.getPeer()));
      if (refusal === null) options.admit(call.getPeer());
      return refusal;
    }
    if (way === "port") {
      if (isForOperators || options.hasSocket !== true) return null;
      return options.isStarting() ? startingError() : atSocketOnly(service);
    }
    if (tls === null || way === "socket") return null;
    const stranger = options.refusalOf(call.getPeer());
    if (stranger !== null) return stranger;
    const caller = callerCertificate(call)?.identity ?? null;
    const denied = authorise({
      service,
      callers: takes,
      isForSelf: forSelf.has(path),
      caller,
      own: tls.material.identity,
    });
    if (denied === null) return null;
    const certificate = caller === null ? "none of ours" : describeIdentity(caller);
    refusalLog.tell(`${certificate} ${service}`, "tls.denied", {
      from: call.getPeer(),
      certificate,
      service,
      error: denied,
    });
    return denied;
  };
  const unfinished = new UnfinishedMessages();
  return (method, call) => {
    unfinished.watch(call);
    const listener = new ServerListenerBuilder()
      .withOnReceiveMetadata((metadata, next) => {
        const refusal = refusalFor(method.path, metadata, call);
        if (refusal === null) next(metadata);
        else call.sendStatus(grpcStatus(refusal));
      })
      .build();
    const responder = new ResponderBuilder().withStart((next) => next(listener)).build();
    return new ServerInterceptingCall(call, responder);
  };
}

function tokenRefusal(read: () => unknown): ClusterduckError | null {
  try {
    read();
    return null;
  } catch (thrown) {
    if (thrown instanceof ClusterduckError) return thrown;
    throw thrown;
  }
}

function startingError(): ClusterduckError {
  return new ClusterduckError("UNREACHABLE", "It is just starting");
}

function atSocketOnly(service: string): ClusterduckError {
  return new ClusterduckError(
    "PERMISSION_DENIED",
    `${service.split(".").at(-1) ?? service} cannot be called over a port without TLS, where everybody on this host could`,
    { hint: socketHint() },
  );
}
