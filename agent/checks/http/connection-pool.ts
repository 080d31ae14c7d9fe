import type { ConnectionOptions, HttpConnection } from "./connection.js";
import { Http1Connection } from "./http1-connection.js";
import { UndiciConnection } from "./undici-connection.js";

/** One idle connection for the next request and one for a request that overlaps it. Others are closed after use. */
const IDLE_MAX = 2;

/** The connection pool of one HTTP check. */
export class HttpConnectionPool {
  readonly #options: ConnectionOptions;
  readonly #onLost: () => void;
  readonly #open = new Set<HttpConnection>();
  #idle: HttpConnection[] = [];
  #isClosed = false;
  /** Whether the server supports keep-alive. If it does not, a closed connection is not reported as lost. */
  #hasKeepAlive = false;

  constructor(options: Omit<ConnectionOptions, "onLost">, onLost: () => void) {
    this.#options = { onLost: (responseCount) => this.#handleLoss(responseCount), ...options };
    this.#onLost = onLost;
  }

  /** Returns an idle connection, or a new one if all are in use. */
  acquire(): HttpConnection {
    return this.#idle.pop() ?? this.create();
  }

  create(): HttpConnection {
    const connection = openConnection(this.#options);
    this.#open.add(connection);
    if (this.#isClosed) connection.close();
    return connection;
  }

  release(connection: HttpConnection): void {
    if (this.#isClosed || connection.isClosed || this.#idle.length >= IDLE_MAX) return this.drop(connection);
    // A second response on the same socket proves that the server keeps connections alive.
    if (connection.responseCount > 1) this.#hasKeepAlive = true;
    this.#idle.push(connection);
  }

  /** Replaces the oldest idle connection with this one, because DNS may have changed since it was opened. */
  replaceOldestIdle(connection: HttpConnection): void {
    const oldest = this.#idle.shift();
    if (oldest !== undefined) this.drop(oldest);
    this.release(connection);
  }

  drop(connection: HttpConnection): void {
    connection.close();
    this.#open.delete(connection);
    this.#idle = this.#idle.filter((other) => other !== connection);
  }

  get hasIdle(): boolean {
    return this.#idle.some((connection) => !connection.isClosed);
  }

  /** Whether the exit of the server would call `onLost`. */
  get reportsLoss(): boolean {
    return this.#hasKeepAlive && this.#idle.length > 0;
  }

  dropIdle(): void {
    for (const connection of this.#idle) this.drop(connection);
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of [...this.#open]) this.drop(connection);
  }

  #handleLoss(responseCount: number): void {
    const isUnexpected = this.#hasKeepAlive;
    this.#hasKeepAlive = responseCount > 1;
    if (isUnexpected) this.#onLost();
  }
}

/** undici handles HTTP/2 and versions negotiated by ALPN. Plain HTTP/1.1 uses our own, lighter client. */
function openConnection(options: ConnectionOptions): HttpConnection {
  const isHttp1 = options.version === "1.1" || (options.version === "auto" && !options.isTls);
  return isHttp1 ? new Http1Connection(options) : new UndiciConnection(options);
}
