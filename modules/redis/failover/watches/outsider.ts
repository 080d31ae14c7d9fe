/** Watches the primary that a new cluster's servers had before, while it is no node of that cluster. It is only read. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { PrimaryRecord } from "../../../../coordinator/state/failover/primary.js";
import type { Probe } from "../probe.js";
import type { ClusterView } from "../view.js";

export class OutsiderWatch {
  readonly #probeOf: (addr: string) => Probe;
  #watched: { readonly addr: string; readonly cluster: string; readonly probe: Probe } | undefined;

  constructor(probeOf: (addr: string) => Probe) {
    this.#probeOf = probeOf;
  }

  watch(record: Pick<PrimaryRecord, "cluster" | "to"> | undefined): void {
    if (record?.to === this.#watched?.addr) return;
    this.#watched?.probe.driver.close();
    this.#watched = record && { addr: record.to, cluster: record.cluster, probe: this.#probeOf(record.to) };
  }

  async refresh(): Promise<void> {
    await this.#watched?.probe.refresh(false);
  }

  /** Undefined once the server is known to be no primary, or has been silent for long. */
  workingAt(nowMs: number): ClusterView["outsider"] {
    if (this.#watched === undefined) return undefined;
    const { probe, ...outsider } = this.#watched;
    const { status, failure, probedMs } = probe.result;
    if (status !== null) return status.role === "primary" ? outsider : undefined;
    const isGone =
      failure?.kind === "refused" || (failure?.kind === "silent" && nowMs - probedMs >= TIMING.dataWaitMs);
    return isGone ? undefined : outsider;
  }
}
