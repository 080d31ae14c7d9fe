/** The rows of the failover benchmark. Each fault hits host 0, which has the primary. */
import { setTimeout as delay } from "node:timers/promises";

import type { RedisHosts, FailoverManager } from "./redis-hosts.js";

export type RedisFault = {
  readonly title: string;
  readonly inject: (hosts: RedisHosts, watcher: FailoverManager) => Promise<unknown>;
  /** The host of the Raft leader. Default: 1, so that the leader survives. */
  readonly leaderHost?: number;
  /** The Redis of host 0 does not come back. */
  readonly isPermanent?: true;
  /** Upper bounds for clusterduck's medians; the ratios are to Sentinel's medians. */
  readonly goals?: {
    readonly announcedMs: number;
    readonly ioredisRatio: number;
    readonly haproxyRatio: number;
  };
};

/** How long a server is frozen or a host is partitioned. */
const OUTAGE_MS = 20_000;
const RATIO_GOALS = { ioredisRatio: 1, haproxyRatio: 0.6 };

/** Key: the name for `--rows`. */
export const REDIS_FAULTS: Readonly<Record<string, RedisFault>> = {
  kill: { title: "kill -9", inject: async (hosts) => hosts.signal(0, "SIGKILL"), isPermanent: true },
  switchover: { title: "planned switchover", inject: (_hosts, { promote }) => promote() },
  freeze: {
    title: "frozen for 20 s",
    inject: async (hosts) => {
      hosts.signal(0, "SIGSTOP");
      await delay(OUTAGE_MS);
      hosts.signal(0, "SIGCONT");
    },
  },
  partition: {
    title: "host partitioned for 20 s",
    inject: async (hosts) => {
      await hosts.partition(0);
      await delay(OUTAGE_MS);
      await hosts.heal();
    },
  },
  restart: {
    title: "restarted without data",
    inject: async (hosts) => {
      hosts.signal(0, "SIGKILL");
      await hosts.restart(0);
    },
  },
  "restart-fenced": {
    title: "restarted without data, fenced",
    inject: async (hosts) => {
      hosts.signal(0, "SIGKILL");
      await hosts.restart(0, "--replicaof", "127.0.0.1", "0");
    },
  },
  "power-off": {
    title: "host powered off",
    inject: (hosts) => hosts.powerOff(0),
    isPermanent: true,
    goals: { announcedMs: 2_500, ...RATIO_GOALS },
  },
  "power-off-leader": {
    title: "host powered off, with the Raft leader",
    inject: (hosts) => hosts.powerOff(0),
    leaderHost: 0,
    isPermanent: true,
    goals: { announcedMs: 3_500, ...RATIO_GOALS },
  },
};
