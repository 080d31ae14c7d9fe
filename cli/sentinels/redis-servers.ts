/** Reads from the Redis servers what Sentinel does not report. Best effort: duckctl's host may not reach them. */
import { setTimeout as delay } from "node:timers/promises";

import { messageOf } from "../../common/errors.js";
import { parseInfo } from "../../redis/info-text.js";
import type { InfoFields } from "../../redis/info-text.js";
import { HELLO_CHANNEL } from "../../redis/sentinel-hellos.js";
import { isAccessDenied, openClient, sendOnce } from "./resp-client.js";
import type { RespTarget } from "./resp-client.js";
import { reportedAddress } from "./sentinel-connection.js";
import type { SentinelLink } from "./sentinel-connection.js";
import type { Obstacle } from "./steps.js";

/** Every Sentinel publishes on the channel every two seconds. */
const LISTEN_MS = 2_500;

/** `info` is empty if the server is unreachable. `denial` says how it rejected the login. */
export async function queryServer(
  target: RespTarget,
): Promise<{ readonly info: InfoFields; readonly denial?: string }> {
  try {
    return { info: parseInfo(String(await sendOnce("Redis", target, "INFO"))) };
  } catch (thrown) {
    return {
      info: new Map(),
      ...(isAccessDenied(thrown) ? { denial: messageOf(thrown).replace(/\.$/, "") } : {}),
    };
  }
}

/** Finds the Sentinels other than `known` that monitor a server, under any master name. */
export async function strangersOn(
  target: RespTarget,
  known: readonly SentinelLink[],
): Promise<readonly Obstacle[]> {
  if (known.some(({ id }) => id === "")) return [];
  const found = new Map<string, Obstacle>();
  const client = await openClient("Redis", target).catch(() => undefined);
  client?.onMessage((text) => {
    const [host, port, id = "", , name] = text.split(",");
    if (name === undefined || known.some((each) => each.id === id)) return;
    found.set(id, {
      message: `another Sentinel, ${reportedAddress(host, port)}, monitors ${target.address} as ${name}`,
      hint: `Run SENTINEL REMOVE ${name} on that Sentinel. If it has just started, wait until the others list it`,
    });
  });
  await client?.send("SUBSCRIBE", HELLO_CHANNEL).then(
    () => delay(LISTEN_MS),
    () => undefined,
  );
  client?.close();
  return [...found.values()];
}
