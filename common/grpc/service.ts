/** The types for implementing and calling a gRPC service, derived from its protobuf descriptor. */
import type { Caller } from "../auth/roles.js";
import type { Certificate } from "../tls/certificate.js";
import type { TlsIdentity, TlsRole } from "../tls/identity.js";
import type { DescMethod, DescService, MessageInitShape, MessageShape } from "@bufbuild/protobuf";

export type CallContext = {
  /** Aborts when the caller disconnects, the call ends, or the server stops. */
  readonly signal: AbortSignal;
  /** The caller as text for logs, with its name and address. `who` is the structured form. */
  readonly caller: string;
  /** The identity in the caller's certificate. Null without TLS, or if the caller used a token. */
  readonly identity: TlsIdentity | null;
  /** The name and hosts in the caller's certificate. Empty or absent unless a CA has signed it. */
  readonly certifiedHosts?: readonly string[];
  /** The caller's certificate, if it authenticated with one. */
  readonly certificate?: Pick<Certificate, "fingerprint" | "notBeforeMs" | "notAfterMs">;
  /** The caller with its role and permitted clusters. Authorization uses this; `caller` is only for display. */
  readonly who: Caller;
  /** The control socket's path, if an unauthenticated caller used the plaintext port without trying the socket. */
  readonly untriedSocket?: string | null;
};

export type CallOptions = {
  readonly signal?: AbortSignal;
  /** The deadline for the whole call. Omit it for streams. */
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
 * One function per method, named as in the descriptor (`getStatus`). A thrown ClusterduckError reaches the caller
 * unchanged. A stream's next message is pulled only after the previous one was sent (back pressure), and a stream must
 * end soon after `context.signal` aborts.
 */
export type ServiceHandlers<S extends DescService> = {
  readonly [K in keyof S["method"]]: Handler<S["method"][K]>;
};

/** The client's methods. They throw ClusterduckError with the server's code, message and hint. */
export type ServiceClient<S extends DescService> = {
  readonly [K in keyof S["method"]]: ClientMethod<S["method"][K]>;
};

export type BoundService = {
  readonly desc: DescService;
  readonly handlers: Readonly<Record<string, unknown>>;
  /** The certificate roles that may call it over TLS. `anybody` skips all checks: the handlers must authenticate. */
  readonly allowedRoles: readonly TlsRole[] | "anybody";
  /** The methods that the server's own certificate may also call, whatever its role. */
  readonly selfCallable: readonly string[];
};

/** Pairs a service with its handlers for `createGrpcServer`. By default, no certificate may call it. */
export function bindService<S extends DescService>(
  desc: S,
  handlers: ServiceHandlers<S>,
  allowedRoles: BoundService["allowedRoles"] = [],
  selfCallable: readonly (keyof S["method"] & string)[] = [],
): BoundService {
  return { desc, handlers, allowedRoles, selfCallable };
}

/** Joins the handlers of a service that several parts implement. A method without a handler is a bug. */
export function joinHandlers<S extends DescService>(
  desc: S,
  parts: readonly (Partial<ServiceHandlers<S>> | undefined)[],
): ServiceHandlers<S> {
  const handlers = Object.assign({}, ...parts) as ServiceHandlers<S>;
  const missing = desc.methods.find(({ localName }) => !(localName in handlers));
  if (missing !== undefined) throw new Error(`${methodPath(missing)} has no handler`);
  return handlers;
}

export function methodPath(method: DescMethod): string {
  return `/${method.parent.typeName}/${method.name}`;
}
