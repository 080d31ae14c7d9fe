import { ClusterduckError } from "../../../common/errors.js";
import type { Replica } from "../../replica/replica.js";

/** Waits until all acknowledged writes are applied here, unless the caller accepts a stale read. */
export async function syncUnlessStale(
  replica: Pick<Replica, "readBarrier">,
  request: { readonly isStale: boolean },
): Promise<void> {
  if (!request.isStale) await replica.readBarrier();
}

/**
 * Runs a lookup for a change, and repeats it after a read barrier if it throws NOT_FOUND. A leader that was just
 * elected, or was replaced without knowing it, may not have applied all acknowledged writes.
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
