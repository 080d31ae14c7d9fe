/** The rows of the failover benchmark. The first host has the primary. A fault of an agent or coordinator also hits that host's Sentinel. */
import type { RedisSide } from "./redis-sides.js";

export type RedisFault = {
  readonly title: string;
  readonly inject: (side: RedisSide) => Promise<unknown>;
  /** The host of the Raft leader. Default: 1. */
  readonly leaderHost?: 0 | 1;
  /** The Redis of the third host is down before the fault, and stays down. */
  readonly isReplicaDown?: true;
  /** The host whose Redis does not come back. */
  readonly lostHost?: number;
  /** The primary can safely go on, so no write should be refused. */
  readonly isHarmless?: true;
  /** `redis-server` must be Valkey 9 or newer, so the row runs only by name. */
  readonly needsValkey?: true;
  /** Upper bounds for clusterduck's median outage divided by Sentinel's. */
  readonly ratiosMax?: { readonly ioredisMs: number; readonly haproxyMs: number };
};

/** Long enough for both sides and their clients to fail over with a `down_after` of 5 s. */
const OUTAGE_MS = 12_000;
const HICCUP_MS = 3_000;
const POWER_OFF = {
  inject: ({ hosts }: RedisSide) => hosts[0].powerOff(),
  lostHost: 0,
  ratiosMax: { ioredisMs: 1.1, haproxyMs: 0.8 },
};

/** Key: the name for `--rows`. */
export const REDIS_FAULTS: Readonly<Record<string, RedisFault>> = {
  kill: {
    title: "kill -9",
    inject: ({ hosts }) => hosts[0].stop("SIGKILL", "redis"),
    lostHost: 0,
    ratiosMax: { ioredisMs: 0.2, haproxyMs: 0.2 },
  },
  switchover: { title: "planned switchover", inject: ({ promote }) => promote() },
  "switchover-coordinated": {
    title: "planned switchover, COORDINATED",
    inject: ({ promote }) => promote("COORDINATED"),
    needsValkey: true,
  },
  freeze: { title: "frozen for 12 s", inject: ({ hosts }) => hosts[0].pause(OUTAGE_MS, "redis") },
  partition: { title: "host partitioned for 12 s", inject: ({ hosts }) => hosts[0].partitionFor(OUTAGE_MS) },
  restart: { title: "restarted without data", inject: (side) => restartEmpty(side) },
  "restart-fenced": {
    title: "restarted without data, fenced",
    inject: (side) => restartEmpty(side, "--replicaof", "127.0.0.1", "0"),
  },
  "power-off": { ...POWER_OFF, title: "host powered off" },
  "power-off-leader": { ...POWER_OFF, title: "host powered off, with the Raft leader", leaderHost: 0 },
  stall: {
    title: "primary stalled for 3 s",
    inject: ({ hosts }) => hosts[0].pause(HICCUP_MS, "redis"),
    isHarmless: true,
  },
  "host-pause": {
    title: "host paused for 3 s",
    inject: ({ hosts }) => hosts[0].pause(HICCUP_MS, "redis", "agent", "coordinator", "sentinel"),
    isHarmless: true,
  },
  "network-gap": {
    title: "host partitioned for 3 s",
    inject: ({ hosts }) => hosts[0].partitionFor(HICCUP_MS),
    isHarmless: true,
  },
  "replica-host-off": {
    title: "replica's host powered off, with the Raft leader",
    inject: ({ hosts }) => hosts[1].powerOff(),
    lostHost: 1,
    isHarmless: true,
  },
  "agent-restart": {
    title: "agent restarted, one replica down",
    inject: ({ hosts }) => hosts[0].restart("agent", "sentinel"),
    isReplicaDown: true,
    isHarmless: true,
  },
  "coordinators-stop": {
    title: "all coordinators stopped, one replica down",
    inject: ({ hosts }) => Promise.all(hosts.map((host) => host.stop("SIGTERM", "coordinator", "sentinel"))),
    isReplicaDown: true,
    isHarmless: true,
  },
};

async function restartEmpty({ hosts: [primary] }: RedisSide, ...options: readonly string[]): Promise<void> {
  await primary.stop("SIGKILL", "redis");
  primary.deleteSnapshot();
  await primary.startRedis(...options);
}
