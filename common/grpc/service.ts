import type { Caller } from "../auth/roles.js";
import type { Certificate } from "../tls/certificate.js";
import type { TlsIdentity, TlsRole } from "../tls/identity.js";
import type { DescMethod, DescService, MessageInitShape, MessageShape } from "@bufbuild/protobuf";

/** What a handler knows of the call it serves. */
export type CallContext = {
  /** Aborts when the caller goes away, the call is answered, or the server stops. */
  readonly signal: AbortSignal;
  /** The caller, for the record: its address, with its name before it when a certificate tells that. */
  readonly caller: string;
  /** Who the caller's certificate says it is; null without TLS, and for whoever shows a token instead. */
  readonly identity: TlsIdentity | null;
  /** What an authority says in the caller's certificate of where it is: its name, and hosts. Left out: nothing. */
  readonly certifiedHosts?: readonly string[];
  /** Of the certificate that the caller shows; left out: none. */
  readonly certificate?: Pick<Certificate, "fingerprint" | "notBeforeMs" | "notAfterMs">;
  /** The caller, and what it may. */
  readonly who: Caller;
  /** Path of the control socket, if the caller is a guest that has not tried it. */
  readonly untriedSocket?: string | null;
};

export type CallOptions = {
  readonly signal?: AbortSignal;
  /** The whole call, milliseconds; for streams leave it out. */
  readonly timeoutMs?: number;
};

type Input<M extends DescMethod> = MessageShape<M["input"]>;
type Output<M extends DescMethod> = MessageShape<M["output"]>;
type InputInit<M extends DescMethod> = MessageInitShape<M["input"]>;
type OutputInit<M extends DescMethod> = MessageInitShape<M["output"]>;

type Handler<M extends DescMethod> = M["methodKind"] extends "unary"
  ? (request: Input<M>, context: CallContext) => Promise<OutputInit<M>>
  : M["methodKind"] extends "server_streaming"
    ? (request: Input<M>, context: CallContext) => AsyncIterable<OutputInit<M>>
    : M["methodKind"] extends "bidi_streaming"
      ? (requests: AsyncIterable<Input<M>>, context: CallContext) => AsyncIterable<OutputInit<M>>
      : never;

type ClientMethod<M extends DescMethod> = M["methodKind"] extends "unary"
  ? (request: InputInit<M>, options?: CallOptions) => Promise<Output<M>>
  : M["methodKind"] extends "server_streaming"
    ? (request: InputInit<M>, options?: CallOptions) => AsyncIterable<Output<M>>
    : M["methodKind"] extends "bidi_streaming"
      ? (requests: AsyncIterable<InputInit<M>>, options?: CallOptions) => AsyncIterable<Output<M>>
      : never;

/**
 * One function per method, named as in the descriptor (`getStatus`). A thrown ClusterduckError reaches
 * the caller as it is. A stream's next message is asked for only when the last one has left, so a slow
 * reader slows its writer down; a stream must end soon after `context.signal` aborts.
 */
export type ServiceHandlers<S extends DescService> = {
  readonly [K in keyof S["method"]]: Handler<S["method"][K]>;
};

/** The same methods from the caller's side. They throw ClusterduckError, with the server's code, message and hint. */
export type ServiceClient<S extends DescService> = {
  readonly [K in keyof S["method"]]: ClientMethod<S["method"][K]>;
};

/** A service with its handlers, as `createGrpcServer` takes them. */
export type BoundService = {
  readonly desc: DescService;
  readonly handlers: Readonly<Record<string, unknown>>;
  /** Whose certificates may call it, where there is TLS; `anybody`: it needs none, and judges each call itself. */
  readonly callers: readonly TlsRole[] | "anybody";
  /** Methods, as the handlers are named, that the holder of the server's own certificate may call too. */
  readonly forSelf: readonly string[];
};

/**
 * @param callers Whose certificates may call it; nobody's unless they are named.
 * @param forSelf Methods that the holder of the server's own certificate may call whatever its role.
 */
export function bindService<S extends DescService>(
  desc: S,
  handlers: ServiceHandlers<S>,
  callers: BoundService["callers"] = [],
  forSelf: readonly (keyof S["method"] & string)[] = [],
): BoundService {
  return { desc, handlers, callers, forSelf };
}

export function methodPath(method: DescMethod): string {
  return `/${method.parent.typeName}/${method.name}`;
}
