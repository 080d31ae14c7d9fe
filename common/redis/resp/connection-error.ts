import { messageOf } from "../../errors.js";

/** The connection failed, or the peer does not speak RESP. `cause` is the socket's error. */
export class ConnectionError extends Error {
  override readonly name = "ConnectionError";
  readonly kind: "closed" | "socket" | "protocol" | "tooLarge";

  constructor(kind: ConnectionError["kind"], message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.kind = kind;
  }
}

export function toConnectionError(thrown: unknown): ConnectionError {
  if (thrown instanceof ConnectionError) return thrown;
  // Happy Eyeballs collects one error per address tried.
  const message = thrown instanceof AggregateError ? "cannot connect" : messageOf(thrown);
  return new ConnectionError("socket", message, thrown);
}

/** The peer accepted the connection and then closed or reset it. */
export function isHangUp(thrown: unknown): boolean {
  if (!(thrown instanceof ConnectionError)) return false;
  return thrown.kind === "closed" || ["ECONNRESET", "EPIPE"].includes(codeOf(thrown));
}

export function isConnectionRefused(thrown: unknown): boolean {
  return thrown instanceof ConnectionError && codeOf(thrown) === "ECONNREFUSED";
}

export function isTimeout(thrown: unknown): boolean {
  return thrown instanceof ConnectionError && codeOf(thrown) === "ETIMEDOUT";
}

function codeOf({ cause }: ConnectionError): string {
  return (cause as NodeJS.ErrnoException | undefined)?.code ?? "";
}
