/** The clients of a drill: one writes through the primary Service, and one writes directly to each Redis pod. */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";

import { startWriter } from "../writer.js";
import type { WritablePeriod, Writer } from "../writer.js";
import { eventually } from "./api.js";
import type { Release } from "./release.js";

const PROBE_EVERY_MS = 50;

export type Figures = {
  readonly acknowledged: number;
  readonly refused: number;
  readonly longestPauseMs: number;
  /** Includes the direct writes. NaN if there is no primary to read from. */
  readonly lost: number;
  readonly twoPrimariesMs: number;
  readonly timeline: readonly string[];
};

/** A Helm release or a Compose project. */
type Deployment = Pick<Release, "target"> & {
  pods(kind: "redis"): Promise<readonly { readonly ip: string }[]>;
};

export class Traffic {
  readonly #release: Deployment;
  readonly #client: Writer;
  /** By IP address, because a pod may keep running after Kubernetes has forgotten it. */
  readonly #probes = new Map<string, Writer>();
  readonly #discovery: Promise<void>;
  #isStopped = false;

  constructor(release: Deployment) {
    this.#release = release;
    this.#client = startWriter(release.target());
    this.#discovery = this.#discoverPods();
  }

  /** Waits for 100 more acknowledged writes through the Service. */
  async untilWriting(): Promise<void> {
    const goal = this.#client.acknowledged() + 100;
    await eventually(() => assert.ok(this.#client.acknowledged() >= goal, "The client cannot write"), 90_000);
  }

  async stop(): Promise<Figures> {
    this.#isStopped = true;
    await this.#discovery;
    const client = await this.#client.stop();
    const probes = await Promise.all(
      [...this.#probes].map(async ([ip, probe]) => ({ ip, ...(await probe.stop()) })),
    );
    let lost = 0;
    for (const writer of [this.#client, ...this.#probes.values()]) {
      const count = (): Promise<number> =>
        writer.countLost(this.#release.target()).catch((error: unknown) => {
          console.error(`  Cannot count the lost writes: ${String(error)}`);
          throw error;
        });
      // After a power-off, conntrack still routes a few source ports to the former primary.
      lost += await count()
        .catch(count)
        .catch(() => Number.NaN);
    }
    const periods = probes.flatMap((probe) => probe.periods);
    return {
      ...client,
      lost,
      // Probes that never wrote prove nothing.
      twoPrimariesMs: periods.length === 0 ? Number.NaN : overlapMs(periods),
      timeline: [{ ip: "Service", ...client }, ...probes]
        .flatMap(({ ip, timeline }) => timeline.map((line) => `${line} (${ip})`))
        .sort(),
    };
  }

  async #discoverPods(): Promise<void> {
    while (!this.#isStopped) {
      // Some drills stop the API server.
      for (const { ip } of await this.#release.pods("redis").catch(() => []))
        if (ip !== "" && !this.#probes.has(ip))
          this.#probes.set(ip, startWriter(this.#release.target(ip), PROBE_EVERY_MS));
      await delay(500);
    }
  }
}

/** The periods of one server never overlap, so any overlap means that two servers accepted writes. */
function overlapMs(periods: readonly WritablePeriod[]): number {
  let totalMs = 0;
  for (const [at, one] of periods.entries())
    for (const other of periods.slice(at + 1))
      totalMs += Math.max(0, Math.min(one.toMs, other.toMs) - Math.max(one.fromMs, other.fromMs));
  return totalMs;
}
