import { ResponderBuilder, ServerInterceptingCall, ServerListenerBuilder } from "@grpc/grpc-js";
import type { Metadata, ServerInterceptingCallInterface, ServerInterceptor } from "@grpc/grpc-js";
import { ClusterduckError } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { describeIdentity } from "../tls/identity.js";
import type { TlsView } from "../tls/source.js";
import { authorise } from "./authorise.js";
import { tokenOf } from "./caller.js";
import type { ReadToken, Way } from "./caller.js";
import { callerCertificate } from "./caller-identity.js";
import type { HeldMessages } from "./held-messages.js";
import { daemonRefusal, untriedSocket } from "./plain-port.js";
import type { BoundService } from "./service.js";
import { methodPath } from "./service.js";
import { RefusalLog } from "./refusals.js";
import { grpcStatus } from "./serve-call.js";

export type GateOptions = {
  readonly logger: Logger;
  readonly services: readonly BoundService[];
  readonly tls?: TlsView | null;
  readonly hasSocket?: boolean;
  /** Path of the control socket; null while there is none. */
  readonly socketPath?: () => string | null;
  readonly readToken?: ReadToken;
  /** Why a connection's certificate lets nobody in; null: it does. */
  readonly refusalOf: (peer: string) => ClusterduckError | null;
  /** A token has let it in instead. */
  readonly admit: (peer: string) => void;
};

/** Answers whoever may not call before anything of what it sends is read. */
export function gate(way: Way, held: HeldMessages, options: GateOptions): ServerInterceptor {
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
  /** The name that a caller is let in by, empty where it needs none; or why it is not. */
  const nameOrRefusal = (
    path: string,
    metadata: Metadata,
    call: ServerInterceptingCallInterface,
  ): string | ClusterduckError => {
    if (isCompressed(call)) return compressedError();
    const service = path.split("/")[1] ?? "";
    const takes = callers.get(service) ?? null;
    if (takes === "anybody") return "";
    const isForOperators = takes?.includes("client") ?? true;
    const token = tokenOf(metadata);
    if (token !== null && readToken !== undefined && isForOperators) {
      const refusal = tokenRefusal(() => readToken(token, call.getPeer()));
      if (refusal === null) options.admit(call.getPeer());
      return refusal ?? token;
    }
    if (way === "port") {
      if (isForOperators || options.hasSocket !== true) return "";
      return daemonRefusal(service, untriedSocket(metadata, options.socketPath?.() ?? null));
    }
    if (tls === null || way === "socket") return "";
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
    const certificate = caller === null ? "no clusterduck identity" : describeIdentity(caller);
    if (denied === null) return certificate;
    refusalLog.tell(`${certificate} ${service}`, "tls.denied", {
      from: call.getPeer(),
      certificate,
      service,
      error: denied,
    });
    return denied;
  };
  return (method, call) => {
    let own: Metadata;
    const listener = new ServerListenerBuilder()
      .withOnReceiveMetadata((metadata, next) => {
        const name = nameOrRefusal(method.path, metadata, call);
        const isRefused = name instanceof ClusterduckError;
        own = metadata;
        // One that is refused stays open too, for as long as its caller likes.
        held.watch(metadata, call, isRefused ? "refused" : name);
        if (isRefused) call.sendStatus(grpcStatus(name));
        else next(metadata);
      })
      .withOnReceiveMessage((message: Uint8Array, next) => {
        if (!method.requestStream) held.onOnlyRequest(own, message);
        next(message);
      })
      .build();
    const responder = new ResponderBuilder().withStart((next) => next(listener)).build();
    return new ServerInterceptingCall(call, responder);
  };
}

/** grpc-js keeps that header to itself, and would unpack all that has come at once: a thousand times as much. */
function isCompressed(call: object): boolean {
  const { incomingEncoding = "identity" } = call as { readonly incomingEncoding?: string };
  return incomingEncoding !== "identity";
}

function compressedError(): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", "Compressed requests are not supported", {
    hint: "Send the request without grpc-encoding",
  });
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
