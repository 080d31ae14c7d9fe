import type { CliIo } from "../io.js";
import { withSession } from "../client/open-session.js";
import type { GlobalOptions } from "../client/session.js";

/** The advice is useful without the address, so nobody should wait long for it. Milliseconds. */
const TIMEOUT_MS = 3_000;

/** The replica that a failover would promote; null if there is none, or the coordinators cannot say. */
export function findReplica(io: CliIo, options: GlobalOptions, cluster: string): Promise<string | null> {
  return withSession(
    io,
    { ...options, timeout: Math.min(options.timeout, TIMEOUT_MS) },
    async ({ control, call }) => {
      const { wouldPromote } = await control.checkFailover({ cluster }, call);
      return wouldPromote === "" ? null : wouldPromote;
    },
  ).catch(() => null);
}
