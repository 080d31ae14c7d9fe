import { systemClock } from "../../common/async/clock.js";
import { raceDeadline } from "../../common/async/deadline.js";
import { ClusterduckError } from "../../common/errors.js";
import type { CallOptions } from "../../common/grpc/service.js";
import { isUnsent } from "../../common/grpc/unsent.js";
import { isPassing, saysNoLeader } from "./reconnect.js";
import { timeLeft } from "./deadline.js";

const TURN_MS = 1_000;
/** What a server that is far away or busy may need to connect and answer, before it counts as silent. Milliseconds. */
export const SILENT_AFTER_MS = 2_000;

export type Question = {
  readonly servers: number;
  /** @param turn counts from 0, for the server that is asked first. */
  readonly ask: (turn: number, options: CallOptions) => Promise<unknown>;
  readonly options: CallOptions | undefined;
  /** A server that has not answered by then is no longer waited for alone, milliseconds. */
  readonly turnMs?: number;
};

type End = { readonly turn: number } & ({ readonly answer: unknown } | { readonly thrown: unknown });

/**
 * Asks one server after the other until one answers. A slow one is not given up: the next is asked beside it, for what
 * stands still must not cost the whole time, and who waits for a leader takes longer to say that there is none.
 * Once one has said that, the others have only `SILENT_AFTER_MS`: those that stand still may be the reason, but it
 * may also be cut off from them.
 * @throws ClusterduckError what was said that tells most.
 */
export async function askQuestion({
  servers,
  ask,
  options = {},
  turnMs = TURN_MS,
}: Question): Promise<unknown> {
  const over = new AbortController();
  const { left, cancel } = timeLeft(options);
  const begin = async (turn: number): Promise<End> => {
    const signal = AbortSignal.any([over.signal, ...(options.signal === undefined ? [] : [options.signal])]);
    try {
      return { turn, answer: await ask(turn, { ...left(), signal }) };
    } catch (thrown) {
      return { turn, thrown };
    }
  };
  const asked = new Map<number, { readonly end: Promise<End>; readonly atMs: number }>();
  let telling: unknown = null;
  let next = 0;
  try {
    for (;;) {
      if (next < servers) asked.set(next, { end: begin(next++), atMs: performance.now() });
      if (asked.size === 0) throw telling;
      const open = [...asked.values()];
      const lastTurnMs = saysNoLeader(telling) ? SILENT_AFTER_MS : Infinity;
      const turnEndsMs = Math.max(...open.map(({ atMs }) => atMs)) + (next < servers ? turnMs : lastTurnMs);
      const end = await firstOf(
        open.map((each) => each.end),
        turnEndsMs - performance.now(),
      );
      if (end === null && next >= servers) throw telling;
      if (end === null) continue;
      asked.delete(end.turn);
      if ("answer" in end) return end.answer;
      if (!isPassing(end.thrown)) throw end.thrown;
      if (telling === null || weight(end.thrown) >= weight(telling)) telling = end.thrown;
    }
  } finally {
    cancel();
    over.abort();
  }
}

/** Null: none came within this time. */
function firstOf(ends: readonly Promise<End>[], withinMs: number): Promise<End | null> {
  if (withinMs === Infinity) return Promise.race(ends);
  return raceDeadline(systemClock, Math.max(0, withinMs), Promise.race(ends), null);
}

/** What a coordinator says of the tier tells more than silence, and that more than that nobody is there. */
function weight(thrown: unknown): number {
  if (isUnsent(thrown)) return 0;
  return thrown instanceof ClusterduckError && thrown.code === "TIMED_OUT" ? 1 : 2;
}
