import { STATUS_CODES } from "node:http";
import type { Dispatcher } from "undici";

import { untilAborted } from "../../async/any-signal.js";
import type { TlsOption } from "../../config/checks/common-options.js";
import { formatDuration } from "../../text/duration.js";
import { messageOf } from "../../errors.js";
import { OutputTail } from "../../process/output-tail.js";
import { loadClientTls } from "../../tls/client-options.js";
import { VERSION } from "../../version.js";
import type { ReceiverRefusal } from "../notices/refusals.js";
import { EMPTY_OUTCOME, OUTPUT_TAIL_BYTES, failedOutcome } from "./action.js";
import type { ActionContext, ActionOutcome } from "./action.js";
import { percentDecode, originOf, withoutSecrets } from "./without-secrets.js";
import type { SentRequest } from "./without-secrets.js";

export type HttpMessage = SentRequest & {
  readonly body: string;
  /** The TLS settings. By default the system's CAs are trusted. */
  readonly tls?: TlsOption | undefined;
  /** Covers the request and the response. */
  readonly timeoutMs: number;
  /** Finds an error in the body of a 2xx response. */
  readonly refusalIn?: (body: string) => ReceiverRefusal | null;
};

type HttpResponse = {
  readonly status: number;
  /** The end of the body, without secrets. */
  readonly text: string;
  /** The Date header in Unix milliseconds. Null if it is missing or invalid. */
  readonly dateMs: number | null;
};

/** Limits on reading a response body, so that an endless one cannot delay the outcome. */
const BODY_MAX_BYTES = 64 * 1024;
const BODY_MAX_MS = 2_000;

/** Statuses below 500 that indicate a temporary condition, so the request is retried. */
const RETRYABLE_STATUSES = new Set([302, 303, 307, 408, 425, 429]);

/**
 * Posts one message without retries, through the HTTP proxy in the environment, if any. The outcome includes the end of
 * the response body, with secrets redacted. @throws TypeError only if `url` is invalid.
 */
export async function postMessage(
  message: HttpMessage,
  context: Pick<ActionContext, "clock" | "signal">,
): Promise<ActionOutcome> {
  return (await postWithResponse(message, context)).outcome;
}

/** Like `postMessage`, and also returns the response if there was one. */
export async function postWithResponse(
  original: HttpMessage,
  { clock, signal }: Pick<ActionContext, "clock" | "signal">,
): Promise<{ readonly outcome: ActionOutcome; readonly response: HttpResponse | null }> {
  const message = { ...original, headers: { ...basicAuthOf(original.url), ...original.headers } };
  const origin = originOf(message.url);
  const timeout = new AbortController();
  const limit = AbortSignal.any([signal, timeout.signal]);
  const cancel = clock.deadline(message.timeoutMs, () => timeout.abort());
  let dispatcher: Dispatcher | null = null;
  try {
    // Loaded on first use, because many processes never send a message.
    const { request } = (await import("undici")).default;
    dispatcher = await createDispatcher(message);
    const { url, headers, body } = message;
    const options = { method: "POST", headers, body, dispatcher, signal: limit } as const;
    const pending = request(url, { ...options, headersTimeout: 0, bodyTimeout: 0 });
    // A request ignores its own signal while it waits for a proxy to connect.
    const reply = await Promise.race([pending, untilAborted(limit)]);
    if (reply === null) throw new Error("aborted");
    const cancelBody = clock.deadline(BODY_MAX_MS, () => timeout.abort());
    const text = await readTail(reply.body).finally(cancelBody);
    const dateMs = Date.parse(String(reply.headers["date"]));
    const response = {
      status: reply.statusCode,
      text: withoutSecrets(text, message),
      dateMs: Number.isNaN(dateMs) ? null : dateMs,
    };
    const waitMs = retryAfterMs(reply.headers, response.dateMs ?? clock.wallMs());
    return { outcome: outcomeOf(response, origin, waitMs, message.refusalIn?.(text) ?? null), response };
  } catch (thrown) {
    const error = signal.aborted
      ? `The request to ${origin} was cancelled: clusterduck is shutting down`
      : timeout.signal.aborted
        ? `${origin} did not respond within the timeout of ${formatDuration(message.timeoutMs)}`
        : `Cannot reach ${origin}: ${withoutSecrets(messageOf(thrown), message)}`;
    return { outcome: failedOutcome(error), response: null };
  } finally {
    cancel();
    void dispatcher?.destroy().catch(() => undefined);
  }
}

/** A new connection per message: events are rare, and an idle connection may have died. */
async function createDispatcher({ url, tls }: HttpMessage): Promise<Dispatcher> {
  const { hostname, port, protocol } = new URL(url);
  const address = { kind: "tcp", host: hostname.replace(/^\[|\]$/g, ""), port: Number(port) || 443 } as const;
  const material = protocol === "https:" ? await loadClientTls(tls ?? true, address) : undefined;
  const { EnvHttpProxyAgent } = (await import("undici")).default;
  return new EnvHttpProxyAgent({
    // Most proxies allow CONNECT tunnels only for TLS.
    proxyTunnel: false,
    ...(material === undefined ? {} : { connect: material, requestTls: material }),
  });
}

/** The headers of a JSON request. Configured headers replace the defaults. */
export function jsonHeaders(configured: Readonly<Record<string, string>>): Record<string, string> {
  return {
    "content-type": "application/json",
    "user-agent": `clusterduck/${VERSION}`,
    ...Object.fromEntries(Object.entries(configured).map(([name, value]) => [name.toLowerCase(), value])),
  };
}

/** Converts credentials in the URL to a Basic authorization header. */
function basicAuthOf(url: string): Readonly<Record<string, string>> {
  const { username, password } = new URL(url);
  if (username === "" && password === "") return {};
  const login = `${percentDecode(username)}:${percentDecode(password)}`;
  return { authorization: `Basic ${Buffer.from(login).toString("base64")}` };
}

/** Returns the tail of the body, as far as it arrived within the limits. */
async function readTail(body: AsyncIterable<Buffer>): Promise<string> {
  const tail = new OutputTail(OUTPUT_TAIL_BYTES);
  let size = 0;
  try {
    for await (const chunk of body) {
      tail.append(chunk);
      size += chunk.length;
      if (size > BODY_MAX_BYTES) break;
    }
  } catch {
    // The status is enough for the outcome.
  }
  return tail.text();
}

function outcomeOf(
  { status, text }: HttpResponse,
  origin: string,
  waitMs: number,
  refusal: ReceiverRefusal | null,
): ActionOutcome {
  const statusLine = `${status} ${STATUS_CODES[status] ?? ""}`.trim();
  const outputTail = `${statusLine}\n${text}`.trimEnd();
  const failure = (code: number, detail: string): ActionOutcome => ({
    ...failedOutcome(`${origin} returned ${statusLine}${detail}`),
    outputTail,
    retryAfterMs: code >= 500 || RETRYABLE_STATUSES.has(code) ? waitMs : null,
  });
  if (status >= 400) return failure(status, "");
  if (status >= 300) return failure(status, "; redirects are not followed, so set url to the new location");
  return refusal === null
    ? { ...EMPTY_OUTCOME, outputTail }
    : failure(refusal.status, `, but ${refusal.reason}`);
}

/** Parses Retry-After: seconds (some receivers send fractions), or a date on the receiver's clock (RFC 9110). */
function retryAfterMs(headers: Dispatcher.ResponseData["headers"], nowMs: number): number {
  const value = String(headers["retry-after"] ?? "").trim();
  const waitMs = /^[\d.]+$/.test(value) ? Math.ceil(Number(value) * 1_000) : Date.parse(value) - nowMs;
  return Number.isFinite(waitMs) ? Math.max(0, waitMs) : 0;
}
