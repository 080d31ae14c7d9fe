import type { Observation } from "../../common/model/observation.js";

/** Looks in a row that went well only once we had closed ours: fewer may be pauses of a busy service. */
const OBSTRUCTIONS_TO_BELIEVE = 3;
const TRIAL_MIN_MS = 300;

/**
 * Whether a service has room for a connection that a check keeps. Some serve one at a time, or as many as they have
 * threads: while a few observers hold theirs, nobody else is served.
 */
export type Room = {
  /** Somebody else was served while we held one. */
  readonly isProven: boolean;
  /** A new connection was not served, so ours is closed to see whether that helps. */
  readonly isGivingWay: boolean;
  readonly obstructions: number;
};

export const UNTRIED_ROOM: Room = { isProven: false, isGivingWay: false, obstructions: 0 };

/** How long to wait for an answer to a second connection. Short at first: whoever has no room for it keeps others waiting, too. */
export function trialMs(room: Room, latencyMs: number, timeoutMs: number): number {
  return room.isProven ? timeoutMs : Math.min(timeoutMs, Math.max(TRIAL_MIN_MS, 20 * latencyMs));
}

/**
 * Takes what a new connection saw while an old one was held.
 * @param isConnected False if the timeout came while connecting. That may be packet loss, and says nothing about capacity.
 */
export function onSecondConnection(room: Room, observation: Observation, isConnected: boolean): Room {
  if (observation.outcome === "inconclusive") return room;
  if (observation.outcome !== "failed") return { isProven: true, isGivingWay: false, obstructions: 0 };
  // Whoever served two before and refuses now has another trouble than us.
  const isWaiting = observation.reason === "timedOut" && isConnected;
  return { ...room, isGivingWay: !room.isProven || isWaiting };
}

/** Takes what a new connection saw while none was held. */
export function onOnlyConnection(room: Room, observation: Observation): Room {
  if (!room.isGivingWay || observation.outcome === "inconclusive") return room;
  const isHelped = observation.outcome !== "failed";
  return { isProven: false, isGivingWay: false, obstructions: isHelped ? room.obstructions + 1 : 0 };
}

/** Ours was in the way: from now on each look has a connection of its own, which ends with it. */
export function hasNoRoom(room: Room): boolean {
  return room.obstructions >= OBSTRUCTIONS_TO_BELIEVE;
}
