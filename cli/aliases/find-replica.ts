import type { CliIo } from "../io.js";
import { withSession } from "../client/open-session.js";
import type { GlobalOptions } from "../client/session.js";

/** Short, because the suggested command is useful even without the replica's address. */
const TIMEOUT_MS = 3_000;

/** The replica to name in a suggested `nodes promote` command. Null if there is none, or if the request fails. */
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
