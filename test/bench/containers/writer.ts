/** The application of a drill: writes unique keys, one at a time, and records what happens to them. */
import { randomUUID } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";

import { PlainClient, countMissing } from "./plain-client.js";
import type { RedisTarget } from "./plain-client.js";

const WRITE_EVERY_MS = 10;
const TIMEOUT_MS = 1_000;

/** A period in which every write was acknowledged: from the first reply to the sending of the last write. */
export type WritablePeriod = { readonly fromMs: number; toMs: number };

export type WriteFigures = {
  readonly acknowledged: number;
  /** Error replies, and closed or refused connections. A timeout counts only toward the pause. */
  readonly refused: number;
  /** The longest time without an acknowledged write. */
  readonly longestPauseMs: number;
  readonly periods: readonly WritablePeriod[];
  /** A line with the time for each change of the reply. */
  readonly timeline: readonly string[];
};

export type Writer = {
  acknowledged(): number;
  stop(): Promise<WriteFigures>;
  /** Reads every acknowledged write back, by default from where it was written. */
  countLost(primary?: RedisTarget): Promise<number>;
};

export function startWriter(target: RedisTarget, everyMs = WRITE_EVERY_MS): Writer {
  const client = new PlainClient(target, TIMEOUT_MS);
  const prefix = randomUUID().slice(0, 8);
  const written: string[] = [];
  const timeline: string[] = [];
  const periods: WritablePeriod[] = [];
  let isStopped = false;

  async function write(): Promise<WriteFigures> {
    let refused = 0;
    let longestPauseMs = 0;
    let acknowledgedAtMs = performance.now();
    let lastReply = "";
    for (let next = 0; !isStopped; next++) {
      const key = `${prefix}:${next}`;
      const sentAtMs = performance.now();
      const reply = await client.call("SET", key, next).then(String, (error: Error) => error.message);
      longestPauseMs = Math.max(longestPauseMs, performance.now() - acknowledgedAtMs);
      if (reply === "OK") {
        written.push(key);
        acknowledgedAtMs = performance.now();
        const period = lastReply === "OK" ? periods.at(-1) : undefined;
        if (period === undefined) periods.push({ fromMs: acknowledgedAtMs, toMs: acknowledgedAtMs });
        else period.toMs = sentAtMs;
      } else if (!/timed ?out/i.test(reply)) refused++;
      if (reply !== lastReply) timeline.push(`${new Date().toISOString()} ${key} ${reply}`);
      lastReply = reply;
      await delay(everyMs);
    }
    client.close();
    return { acknowledged: written.length, refused, longestPauseMs, periods, timeline };
  }

  const figures = write();
  return {
    acknowledged: () => written.length,
    stop: () => {
      isStopped = true;
      return figures;
    },
    countLost: (primary = target) => countMissing(primary, [...written]),
  };
}
