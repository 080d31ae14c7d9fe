/**
 * Clients that connect to a former primary after it has closed its connections, because a Sentinel port, DNS or a proxy
 * was behind. Many of them look for the primary only when their connection closes.
 */
import { isWriteCommand } from "../../../../common/redis/write-commands.js";
import type { Clock } from "../../../../common/async/clock.js";
import { basicOptions } from "../../../../common/config/checks/basic.js";
import type { CheckConfig } from "../../../../common/config/checks/index.js";
import { numericAddrOf } from "../../../../common/model/address.js";
import type { NodeRef } from "../../../../common/model/node.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { commandCounts } from "../../../../common/redis/info-text.js";
import type { InfoFields } from "../../../../common/redis/info-text.js";
import { parseStatus } from "../../../../common/redis/status.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { failoverInProgress } from "../../../../coordinator/state/failover/failover-records.js";
import { clusterConfig } from "../../../../coordinator/state/state.js";
import { RedisDriver } from "../../client/driver.js";
import { anyServerAt } from "../view.js";
import type { ClusterView } from "../view.js";

export type StrayClientsOptions = {
  readonly replica: Pick<Replica, "state">;
  readonly viewOf: (cluster: string) => Promise<ClusterView>;
  readonly clock: Clock;
};

/** `rejectedWrites` is always 0 before Redis 6.2. */
export type StraySample = Pick<ServerStatus, "runId" | "role"> & { readonly rejectedWrites: number };

/** A longer CLIENT LIST could exceed the size limit of a reply. */
const LISTED_CLIENTS_MAX = 1_000;

/** Has its own connection, so that it never delays the commands of a failover. Methods throw as the driver's do. */
export class StrayClients {
  readonly #node: NodeRef;
  readonly #options: StrayClientsOptions;
  readonly #driver: RedisDriver;
  /** Where the leader last reached the server. DNS may not know a new pod yet. */
  readonly #routes: Record<string, string> = {};
  #clientCount = 0;
  #isBackingUp = false;
  #commandStats: InfoFields | null = null;

  constructor(node: NodeRef, options: StrayClientsOptions) {
    const { replica, clock } = options;
    this.#node = node;
    this.#options = options;
    this.#driver = new RedisDriver({
      addr: node.addr,
      // The password can change.
      get checks() {
        return clusterConfig(replica.state, node.cluster)?.checks ?? [];
      },
      clock,
      routes: () => this.#routes,
      timeoutMs: TIMING.commandMs,
    });
  }

  /** Null while the server's clients must be left alone. */
  async sample(): Promise<StraySample | null> {
    const { cluster, addr } = this.#node;
    const { replica, viewOf } = this.#options;
    const { status: known, ip, attempts } = anyServerAt(await viewOf(cluster), addr) ?? {};
    if (known == null) return null;
    if (ip !== undefined) this.#routes[addr] = numericAddrOf({ addr, ip });
    const info = await this.#driver.info();
    const { runId, role } = parseStatus(info);
    // Another application's server may have the pod's address by now.
    if (runId !== known.runId) this.#driver.disconnect();
    // Disconnecting could also interrupt the leader's commands of a failover.
    if (
      runId !== known.runId ||
      role === "primary" ||
      failoverInProgress(replica.state, cluster) !== undefined
    )
      return null;
    this.#isBackingUp = attempts?.isBackingUp === true;
    this.#clientCount = Number(info.get("connected_clients"));
    return {
      runId,
      role,
      rejectedWrites: Number(/\d+/.exec(info.get("errorstat_READONLY") ?? "")?.[0] ?? 0),
    };
  }

  /**
   * Whether the writes that a `sample` counts may be an application's. Health checks that write are rejected too. In
   * such a cluster, it takes a client whose last command has caused errors since the previous call.
   */
  async mayHaveWriter(): Promise<boolean> {
    if (!clusterConfig(this.#options.replica.state, this.#node.cluster)?.checks.some(mayWrite)) return true;
    const [before, stats] = [this.#commandStats, await this.#driver.commandStats().catch(() => null)];
    this.#commandStats = stats;
    if (before === null || stats === null || this.#clientCount > LISTED_CLIENTS_MAX) return false;
    const clients = (await this.#driver.applicationClients()) ?? [];
    const commands = clients.map((line) => / cmd=(\S+)/.exec(line)?.[1] ?? "");
    return commands.some((command) => errorsOf(stats, command) > errorsOf(before, command));
  }

  /** Call it right after a `sample` that was not null. Resolves to false if that would have ended a backup. */
  async disconnect(): Promise<boolean> {
    if (this.#clientCount <= LISTED_CLIENTS_MAX && (await this.#driver.dropApplicationClients())) return true;
    if (!this.#isBackingUp) await this.#driver.dropClients();
    return !this.#isBackingUp;
  }

  close(): void {
    this.#driver.close();
  }
}

function mayWrite({ type, options }: CheckConfig): boolean {
  if (type !== "basic") return type === "exec" || type === "module";
  const commands = basicOptions.shape.commands.safeParse(options["commands"]).data ?? [];
  return commands.some((each) => isWriteCommand((Array.isArray(each) ? each : each.command)[0] ?? ""));
}

/** A script or transaction with a rejected write counts as failed. */
function errorsOf(stats: InfoFields, command: string): number {
  const { failed, rejected } = commandCounts(stats, command);
  return failed + rejected;
}
