/** Distinguishes a connection that was reset, as by a firewall, from one that the caller's process has closed. */
import type { ServerHttp2Stream } from "node:http2";
import type { Metadata } from "@grpc/grpc-js";
import { ClusterduckError } from "../errors.js";

/** The reason of a call's `signal` after a reset. */
export const CONNECTION_RESET = new ClusterduckError("UNREACHABLE", "the connection was reset");

/** Keyed by metadata, the only object that both an interceptor and the handler see. */
const streams = new WeakMap<Metadata, ServerHttp2Stream>();

/** @param call An interceptor's call, whose `stream` is a private field of grpc-js. */
export function watchForReset(metadata: Metadata, call: object): void {
  const { stream } = call as { readonly stream?: ServerHttp2Stream };
  if (stream !== undefined) streams.set(metadata, stream);
}

export function wasReset(metadata: Metadata): boolean {
  return (streams.get(metadata)?.errored as NodeJS.ErrnoException | null)?.code === "ECONNRESET";
}
