import { createServer } from "node:net";
import type { PortRange } from "../../common/config/schema/values.js";
import type { PidFile } from "../../common/daemon/pid-file.js";
import { ClusterduckError } from "../../common/errors.js";
import { listenOnPort } from "../../common/net/server-lifecycle.js";
import type { ServerNotes } from "./server-notes.js";

/**
 * Claims a port that no process listens on and no other supervised server has claimed.
 * @throws ClusterduckError LISTEN_FAILED if the range has no such port.
 */
export async function claimPort(
  notes: ServerNotes,
  { first, last }: PortRange,
  preferred: number | null = null,
): Promise<{ readonly port: number; readonly claim: PidFile }> {
  const ports = Array.from({ length: last - first + 1 }, (_, at) => first + at);
  const isPreferred = (port: number): number => Number(port === preferred);
  for (const port of ports.sort((left, right) => isPreferred(right) - isPreferred(left))) {
    const claim = notes.claim(`port-${port}`);
    if (claim === null) continue;
    if (await isFree(port)) return { port, claim };
    claim.remove();
  }
  throw new ClusterduckError("LISTEN_FAILED", `All ports from ${first} to ${last} are in use`, {
    hint: 'Use a wider range: --ports FIRST-LAST, or "ports" of the command in agent.commands',
  });
}

/** Binds to all addresses, so that a listener on any one of them counts as a conflict. */
async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  const bound = await listenOnPort(server, { port, exclusive: true }).catch(() => null);
  server.close();
  return bound !== null;
}
