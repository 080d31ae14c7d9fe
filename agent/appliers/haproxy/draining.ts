import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import type { Clock } from "../../../common/async/clock.js";
import type { LeavingServers } from "../../../common/model/delivery.js";
import { throttleByCost } from "../file/health/health.js";
import { queryHaproxy } from "./cli.js";
import type { RuntimeChannel } from "./cli.js";
import { oldWorkersIn } from "./master-reload.js";
import { hasOldWorkers } from "./processes.js";
import { parseStats } from "./stats.js";

/** The type mask of `show stat` that selects servers. Source: management manual. */
const SERVERS = 4;
/** A host drain waits for these counts, so keep them fresh. A query takes 0.1 s for 10,000 servers. */
const PAUSE_MAX_MS = 5_000;
const SHOW_SERVERS = `show stat -1 ${SERVERS} -1`;

/**
 * Returns a function that counts the open connections of draining and disabled servers, by server name. With a master
 * socket it includes old workers, which keep their connections after a reload. Without one, the count is null
 * while an old worker runs.
 */
export function createDrainCounter(
  channel: RuntimeChannel,
  { reload }: Pick<ProxyTargetConfig, "reload">,
  clock: Pick<Clock, "monotonicMs">,
): (worker: string) => Promise<LeavingServers | null> {
  const count = throttleByCost(
    clock,
    async () => {
      const askedMs = clock.monotonicMs();
      const stats = await channel.run([SHOW_SERVERS]);
      const oldStats = reload.kind === "master" ? await oldWorkerStats(reload.socket) : [];
      return { connections: countDraining(stats, oldStats), askedMs };
    },
    PAUSE_MAX_MS,
  );
  return async (worker) => (reload.kind !== "master" && (await hasOldWorkers(worker)) ? null : count());
}

async function oldWorkerStats(socket: string): Promise<readonly string[]> {
  const old = oldWorkersIn(await queryHaproxy(socket, "show proc"));
  return Promise.all(old.map((pid) => queryHaproxy(socket, `@!${pid} ${SHOW_SERVERS}`)));
}

/** Sums up `show stat` of the current and the old workers. Omits servers without connections. */
export function countDraining(stats: string, oldStats: readonly string[]): Readonly<Record<string, number>> {
  const connections = new Map<string, number>();
  for (const { svname = "", status = "", weight, scur } of parseStats(stats)) {
    const isDraining = weight === "0" || /^(MAINT|DRAIN)/.test(status);
    if (isDraining) connections.set(svname, (connections.get(svname) ?? 0) + Number(scur));
  }
  for (const { svname = "", scur } of oldStats.flatMap(parseStats)) {
    const count = connections.get(svname);
    if (count !== undefined) connections.set(svname, count + Number(scur));
  }
  return Object.fromEntries([...connections].filter(([, count]) => count > 0));
}
