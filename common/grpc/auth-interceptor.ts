import { ResponderBuilder, ServerInterceptingCall, ServerListenerBuilder } from "@grpc/grpc-js";
import type { Metadata, ServerInterceptingCallInterface, ServerInterceptor } from "@grpc/grpc-js";
import { ClusterduckError } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { unmapped } from "../net/dual-stack.js";
import { describeIdentity, identityAs } from "../tls/identity.js";
import type { TlsView } from "../tls/source.js";
import { authorise, holderRefusal } from "./authorise.js";
import { claimedHolder, tokenOf } from "./caller.js";
import type { TokenAuthenticator, CallTransport } from "./caller.js";
import type { BufferLimiter } from "./buffer-limiter.js";
import { watchForReset } from "./connection-reset.js";
import { daemonRefusal, untriedSocket } from "./sockets/plain-port.js";
import type { BoundService } from "./service.js";
import { methodPath } from "./service.js";
import { RefusalLog } from "./refusal-log.js";
import { grpcStatus, callerCertificate } from "./serve-call.js";

export type AuthInterceptorOptions = {
  readonly logger: Logger;
  readonly services: readonly BoundService[];
  readonly tls?: TlsView | null;
  readonly hasSocket?: boolean;
  /** The path of the control socket, or null while there is none. */
  readonly socketPath?: () => string | null;
  readonly readToken?: TokenAuthenticator;
  /** Why the peer's certificate was rejected, or null if it is valid. */
  readonly refusalOf: (peer: string) => ClusterduckError | null;
  /** Called when the peer has authenticated with a token, so its connection needs no valid certificate. */
  readonly admit: (peer: string) => void;
};

/** Authenticates and authorizes each call from its metadata, before any request message is read. */
export function authInterceptor(
  transport: CallTransport,
  limiter: BufferLimiter,
  options: AuthInterceptorOptions,
): ServerInterceptor {
  const { services, logger, readToken } = options;
  const tls = options.tls ?? null;
  const refusalLog = new RefusalLog(logger);
  const rolesByService = new Map<string, BoundService["allowedRoles"]>(
    services.map((service) => [service.desc.typeName, service.allowedRoles]),
  );
  const selfCallablePaths = new Set(
    services.flatMap(({ desc, selfCallable: names }) =>
      desc.methods.filter(({ localName }) => names.includes(localName)).map(methodPath),
    ),
  );
  /** Returns the key that identifies the caller (empty if anonymous), or the error that refuses the call. */
  const authenticate = (
    path: string,
    metadata: Metadata,
    call: ServerInterceptingCallInterface,
  ): string | ClusterduckError => {
    if (isCompressed(call)) return compressedError();
    const service = path.split("/")[1] ?? "";
    const allowedRoles = rolesByService.get(service) ?? null;
    if (allowedRoles === "anybody") return "";
    const from = unmapped(call.getPeer());
    const isForOperators = allowedRoles?.includes("client") ?? true;
    const token = tokenOf(metadata);
    if (token !== null && readToken !== undefined && isForOperators) {
      const refusal = tokenRefusal(() => readToken(token, from));
      if (refusal === null) options.admit(from);
      return refusal ?? token;
    }
    if (transport === "port") {
      if (isForOperators || options.hasSocket !== true) return "";
      return daemonRefusal(service, untriedSocket(metadata, options.socketPath?.() ?? null));
    }
    if (tls === null || transport === "socket") return "";
    const certificateError = options.refusalOf(from);
    if (certificateError !== null) return certificateError;
    const holders = callerCertificate(call) ?? { identity: null, names: [] };
    const claimed = claimedHolder(metadata);
    const caller = identityAs(holders, claimed);
    const denied =
      holderRefusal(holders, claimed) ??
      authorise({
        service,
        allowedRoles,
        isSelfCallable: selfCallablePaths.has(path),
        caller,
        own: tls.material.identity,
      });
    const certificate = caller === null ? "no clusterduck identity" : describeIdentity(caller);
    if (denied === null) return certificate;
    refusalLog.warn(`${certificate} ${service}`, "tls.denied", {
      from,
      certificate,
      service,
      error: denied,
    });
    return denied;
  };
  return (method, call) => {
    let callMetadata: Metadata;
    const listener = new ServerListenerBuilder()
      .withOnReceiveMetadata((metadata, next) => {
        const name = authenticate(method.path, metadata, call);
        const isRefused = name instanceof ClusterduckError;
        callMetadata = metadata;
        // A refused stream also stays open for as long as the client wants, so it is tracked too.
        limiter.watch(metadata, call, isRefused ? "refused" : name);
        if (method.requestStream) watchForReset(metadata, call);
        if (isRefused) call.sendStatus(grpcStatus(name));
        else next(metadata);
      })
      .withOnReceiveMessage((message: Uint8Array, next) => {
        if (!method.requestStream) limiter.onSingleRequest(callMetadata, message);
        next(message);
      })
      .build();
    const responder = new ResponderBuilder().withStart((next) => next(listener)).build();
    return new ServerInterceptingCall(call, responder);
  };
}

/** Whether requests are compressed. grpc-js hides the header, and would inflate them up to a thousandfold. */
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
