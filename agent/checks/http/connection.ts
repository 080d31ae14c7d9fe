import type { Clock } from "../../../common/async/clock.js";
import type { DialResult } from "./dial.js";
import type { BodyLimits, ExchangeResult } from "./exchange.js";

/** An idle connection is closed this long before the server's Keep-Alive timeout. */
export const KEEP_ALIVE_MARGIN_MS = 500;
export const MAX_HEADER_BYTES = 16_384;

export type HttpVersion = "1.1" | "2" | "auto";

export type ConnectionOptions = {
  readonly isTls: boolean;
  readonly version: HttpVersion;
  readonly clock: Clock;
  /** Opens the socket. `onBytes` gets its data and must not retain the buffer. If null, the caller reads the stream. */
  readonly dial: (signal: AbortSignal, onBytes: ((bytes: Buffer) => void) | null) => Promise<DialResult>;
  /** Called when the server unexpectedly closes the idle connection. */
  readonly onLost: (responseCount: number) => void;
};

export type HttpRequest = {
  readonly method: string;
  readonly path: string;
  /** Header names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | null;
};

/** A connection to a node, with one request at a time. It connects and reconnects on demand until `close()`. */
export interface HttpConnection {
  readonly isClosed: boolean;
  /** Number of connection attempts. Callers compare two readings to detect a reconnect. */
  readonly connectCount: number;
  /** Responses received on the current socket. After the first, the server may close it at any time. */
  readonly responseCount: number;
  /** Expiry of the server's most recent certificate, in Unix milliseconds. */
  readonly certificateEndMs: number | null;
  /** Sends a request and reads the response. Never throws. Closes the connection on abort or truncation. */
  exchange(request: HttpRequest, limits: BodyLimits, signal: AbortSignal): Promise<ExchangeResult>;
  close(): void;
}
