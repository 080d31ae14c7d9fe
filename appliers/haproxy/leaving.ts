import type { ProxyTargetConfig } from "../../common/config/model.js";
import type { Clock } from "../../common/async/clock.js";
import type { LeavingServers } from "../../common/model/delivery.js";
import { throttleByCost } from "../file/health.js";
import { ask } from "./cli.js";
import type { RuntimeChannel } from "./cli.js";
import { oldWorkersIn } from "./master-reload.js";
import { readStats } from "./stats.js";

/** Kind of lines that `show stat` gives. Source: management manual, "show stat". */
const SERVERS = 4;
/** Whoever empties a host waits for this. Ten thousand servers take a tenth of a second. Milliseconds. */
const PAUSE_MAX_MS = 5_000;
const ASK = `show stat -1 ${SERVERS} -1`;

/**
 * Connections that are open to servers which get nothing new, by their names; servers without any are left out. Workers that a
 * reload has replaced go on with what they have, and the master knows them.
 */
export function leavingWatch(
  channel: RuntimeChannel,
  { reload }: Pick<ProxyTargetConfig, "reload">,
  clock: Pick<Clock, "monotonicMs">,
): () => Promise<LeavingServers> {
  return throttleByCost(
    clock,
    async () => {
      const askedMs = clock.monotonicMs();
      const stats = await channel.run([ASK]);
      const former = reload.kind === "master" ? await formerStats(reload.socket) : [];
      return { connections: leavingOf(stats, former), askedMs };
    },
    PAUSE_MAX_MS,
  );
}

async function formerStats(socket: string): Promise<readonly string[]> {
  const old = oldWorkersIn(await ask(socket, "show proc"));
  return Promise.all(old.map((pid) => ask(socket, `@!${pid} ${ASK}`)));
}

/** By what the present worker and those before it say. */
export function leavingOf(stats: string, former: readonly string[]): Readonly<Record<string, number>> {
  const connections = new Map<string, number>();
  for (const { svname = "", status = "", weight, scur } of readStats(stats)) {
    const isLeaving = weight === "0" || /^(MAINT|DRAIN)/.test(status);
    if (isLeaving) connections.set(svname, (connections.get(svname) ?? 0) + Number(scur));
  }
  for (const { svname = "", scur } of former.flatMap(readStats)) {
    const count = connections.get(svname);
    if (count !== undefined) connections.set(svname, count + Number(scur));
  }
  return Object.fromEntries([...connections].filter(([, count]) => count > 0));
}
