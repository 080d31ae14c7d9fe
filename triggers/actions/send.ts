import { STATUS_CODES } from "node:http";
import { EnvHttpProxyAgent, request } from "undici";
import type { Dispatcher } from "undici";

import type { TlsOption } from "../../common/config/checks/common-options.js";
import { formatDuration } from "../../common/text/duration.js";
import { messageOf } from "../../common/errors.js";
import { OutputTail } from "../../common/process/output-tail.js";
import { loadClientTls } from "../../common/tls/client-options.js";
import type { Refusal } from "../notices/refusals.js";
import { EMPTY_OUTCOME, OUTPUT_TAIL_BYTES } from "./action.js";
import type { ActionContext, ActionOutcome } from "./action.js";
import { decoded, originOf, withoutSecrets } from "./without-secrets.js";
import type { Sent } from "./without-secrets.js";

export type Message = Sent & {
  readonly body: string;
  /** Left out: the system's authorities. */
  readonly tls?: TlsOption | undefined;
  /** For all of the exchange, milliseconds. */
  readonly timeoutMs: number;
  /** Finds an error in the body of a 2xx response. */
  readonly refusalIn?: (body: string) => Refusal | null;
};

type Response = {
  readonly status: number;
  /** The end of the body, without secrets. */
  readonly text: string;
  /** The Date header in Unix milliseconds. Null: there is none. */
  readonly dateMs: number | null;
};

/** The status has said it all: whoever goes on to talk is not listened to for longer. */
const BODY_MAX_BYTES = 64 * 1024;
const BODY_MAX_MS = 2_000;

/** A receiver that cannot take it now may be able to later; all others would refuse it again. */
const PASSING = new Set([302, 303, 307, 408, 425, 429]);

/**
 * Posts one message, once, through the proxy that the environment names. What the receiver answers becomes the outcome
 * with the end of its text, without any secret.
 * @throws TypeError when `url` is none; of nothing else.
 */
export async function send(
  message: Message,
  context: Pick<ActionContext, "clock" | "signal">,
): Promise<ActionOutcome> {
  return (await exchange(message, context)).outcome;
}

/** Like `send`, and also returns the response if there was one. */
export async function exchange(
  written: Message,
  { clock, signal }: Pick<ActionContext, "clock" | "signal">,
): Promise<{ readonly outcome: ActionOutcome; readonly response: Response | null }> {
  const message = { ...written, headers: { ...loginOf(written.url), ...written.headers } };
  const to = originOf(message.url);
  const end = new AbortController();
  const limit = AbortSignal.any([signal, end.signal]);
  const cancel = clock.deadline(message.timeoutMs, () => end.abort());
  let dispatcher: Dispatcher | null = null;
  try {
    dispatcher = await dispatcherFor(message);
    const { url, headers, body } = message;
    const options = { method: "POST", headers, body, dispatcher, signal: limit } as const;
    const asked = request(url, { ...options, headersTimeout: 0, bodyTimeout: 0 });
    const answer = await Promise.race([asked, aborted(limit)]);
    const cancelBody = clock.deadline(BODY_MAX_MS, () => end.abort());
    const text = await readEnd(answer.body).finally(cancelBody);
    const dateMs = Date.parse(String(answer.headers["date"]));
    const response = {
      status: answer.statusCode,
      text: withoutSecrets(text, message),
      dateMs: Number.isNaN(dateMs) ? null : dateMs,
    };
    const waitMs = retryAfter(answer.headers, response.dateMs ?? clock.wallMs());
    return {
      outcome: outcomeOf(response, { to, waitMs, refusal: message.refusalIn?.(text) ?? null }),
      response,
    };
  } catch (thrown) {
    const error = signal.aborted
      ? `The request to ${to} was cancelled: clusterduck is shutting down`
      : end.signal.aborted
        ? `${to} did not respond within the timeout of ${formatDuration(message.timeoutMs)}`
        : `Cannot reach ${to}: ${withoutSecrets(messageOf(thrown), message)}`;
    return { outcome: { ...EMPTY_OUTCOME, isSuccess: false, error }, response: null };
  } finally {
    cancel();
    void dispatcher?.destroy().catch(() => undefined);
  }
}

/** One connection for one message: events are rare, and a kept one may have died in between. */
async function dispatcherFor({ url, tls }: Message): Promise<Dispatcher> {
  const { hostname, port, protocol } = new URL(url);
  const address = { kind: "tcp", host: hostname.replace(/^\[|\]$/g, ""), port: Number(port) || 443 } as const;
  const material = protocol === "https:" ? await loadClientTls(tls ?? true, address) : undefined;
  return new EnvHttpProxyAgent({
    // Most proxies open tunnels for TLS alone.
    proxyTunnel: false,
    ...(material === undefined ? {} : { connect: material, requestTls: material }),
  });
}

/** A request that waits for a proxy to connect hears no signal. */
function aborted(signal: AbortSignal): Promise<never> {
  return new Promise((_resolve, reject) => {
    const stop = (): void => reject(new Error("aborted"));
    if (signal.aborted) stop();
    else signal.addEventListener("abort", stop, { once: true });
  });
}

/** A name and a password in the address go as every client sends them. */
function loginOf(url: string): Readonly<Record<string, string>> {
  const { username, password } = new URL(url);
  if (username === "" && password === "") return {};
  const login = `${decoded(username)}:${decoded(password)}`;
  return { authorization: `Basic ${Buffer.from(login).toString("base64")}` };
}

/** As much as there is when the time is over. */
async function readEnd(body: AsyncIterable<Buffer>): Promise<string> {
  const tail = new OutputTail(OUTPUT_TAIL_BYTES);
  let size = 0;
  try {
    for await (const chunk of body) {
      tail.append(chunk);
      size += chunk.length;
      if (size > BODY_MAX_BYTES) break;
    }
  } catch {
    // The status came whole.
  }
  return tail.text();
}

function outcomeOf(
  { status, text }: Response,
  { to, waitMs, refusal }: { readonly to: string; readonly waitMs: number; readonly refusal: Refusal | null },
): ActionOutcome {
  const statusLine = `${status} ${STATUS_CODES[status] ?? ""}`.trim();
  const outputTail = `${statusLine}\n${text}`.trimEnd();
  const failure = (code: number, detail: string): ActionOutcome => ({
    ...EMPTY_OUTCOME,
    isSuccess: false,
    outputTail,
    error: `${to} returned ${statusLine}${detail}`,
    retryAfterMs: code >= 500 || PASSING.has(code) ? waitMs : null,
  });
  if (status >= 400) return failure(status, "");
  if (status >= 300) return failure(status, "; redirects are not followed, so set url to the new location");
  return refusal === null
    ? { ...EMPTY_OUTCOME, outputTail }
    : failure(refusal.status, `, but ${refusal.reason}`);
}

/** In seconds, or a date on the receiver's clock (RFC 9110, section 10.2.3). Some receivers send fractions. */
function retryAfter(headers: Dispatcher.ResponseData["headers"], nowMs: number): number {
  const value = String(headers["retry-after"] ?? "").trim();
  const waitMs = /^[\d.]+$/.test(value) ? Math.ceil(Number(value) * 1_000) : Date.parse(value) - nowMs;
  return Number.isFinite(waitMs) ? Math.max(0, waitMs) : 0;
}
