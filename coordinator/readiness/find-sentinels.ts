/** Finds out whether Sentinels monitor a cluster's servers, with whichever rights the Redis user has. */
import { setMaxListeners } from "node:events";

import type { Clock } from "../../common/async/clock.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import { numberOf } from "../../redis/info-text.js";
import type { InfoFields } from "../../redis/info-text.js";
import type { RedisSocket } from "../../redis/resp/connection.js";
import { ReplyError } from "../../redis/resp/reply-reader.js";
import { HELLO_CHANNEL, listenToSentinels } from "../../redis/sentinel-hellos.js";

/** `address` is that of one Sentinel, if it could be heard. `denied`: the user lacks the rights to find out. */
export type SentinelPresence =
  | { readonly kind: "found"; readonly address: string | null }
  | { readonly kind: "none" | "denied" | "unknown" };

/** Sentinels publish every two seconds. */
const LISTEN_MS = 3_500;

/** How many clients subscribe to the Sentinels' channel. Null if the user may not ask. @throws ConnectionError */
export async function countHelloSubscribers(
  redis: RedisSocket,
  info: InfoFields,
  mayAsk: boolean,
): Promise<number | null> {
  if ((numberOf(info, "pubsub_channels") ?? 0) === 0) return 0;
  if (!mayAsk) return null;
  const reply = await redis.send("PUBSUB", ["NUMSUB", HELLO_CHANNEL]).catch((thrown: unknown) => {
    if (!(thrown instanceof ReplyError)) throw thrown;
  });
  return Array.isArray(reply) ? Number(reply[1]) : null;
}

/** @param earlier An earlier result. A subscription that was denied then is not tried again. */
export async function findSentinels(
  servers: readonly { readonly addr: string; readonly helloSubscribers: number | null }[],
  {
    checks,
    clock,
    signal,
  }: { readonly checks: readonly CheckConfig[]; readonly clock: Clock; readonly signal: AbortSignal },
  earlier: SentinelPresence | undefined,
): Promise<SentinelPresence> {
  const suspects = servers.filter(({ helloSubscribers }) => helloSubscribers !== 0);
  if (suspects.length === 0) return { kind: servers.length === 0 ? "unknown" : "none" };
  // A subscriber may be our own, unless our user cannot subscribe.
  const withoutListening: SentinelPresence = suspects.some(
    ({ helloSubscribers }) => helloSubscribers !== null,
  )
    ? { kind: "found", address: null }
    : { kind: "denied" };
  if (earlier?.kind === "denied" || (earlier?.kind === "found" && earlier.address === null))
    return withoutListening;
  const done = new AbortController();
  const stop = (): void => done.abort();
  const cancel = clock.deadline(LISTEN_MS, stop);
  signal.addEventListener("abort", stop);
  const heard: string[] = [];
  const onHello = ({ sentinel }: { readonly sentinel: string }): void => {
    heard.push(sentinel);
    stop();
  };
  setMaxListeners(0, done.signal);
  const results = await Promise.all(
    suspects.map(({ addr }) => listenToSentinels({ addr, checks, onHello, signal: done.signal })),
  );
  cancel();
  signal.removeEventListener("abort", stop);
  if (heard[0] !== undefined) return { kind: "found", address: heard[0] };
  if (results.includes("denied")) return withoutListening;
  return { kind: results.includes("stopped") ? "none" : "unknown" };
}
