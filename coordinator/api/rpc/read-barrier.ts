import { ClusterduckError } from "../../../common/errors.js";
import type { Replica } from "../../replica/replica.js";

/** Waits until all acknowledged writes are applied here, unless `isStale` is set, which allows a stale read. */
export async function syncUnlessStale(
  replica: Pick<Replica, "readBarrier">,
  request: { readonly isStale: boolean },
): Promise<void> {
  if (!request.isStale) await replica.readBarrier();
}

/**
 * Looks up the object that a write request refers to. On NOT_FOUND, retries once after a read barrier: a leader that
 * was just elected, or was replaced without knowing it, may not have applied all acknowledged writes.
 */
export async function lookUpWithBarrier<Found>(
  replica: Pick<Replica, "readBarrier">,
  lookUp: () => Found,
): Promise<Found> {
  try {
    return lookUp();
  } catch (thrown) {
    if (!(thrown instanceof ClusterduckError && thrown.code === "NOT_FOUND")) throw thrown;
  }
  await replica.readBarrier();
  return lookUp();
}
