import * as z from "zod";
import { messageOf } from "../../errors.js";
import { formatDuration, parseDuration } from "../../text/duration.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import { byteSize } from "./byte-size.js";
import { refuseValue } from "./issues.js";
import { TIMER, durationOr } from "./values.js";

/** `CONFIG_DEFAULTS.failover` explains each setting. */
export type FailoverPolicy = {
  readonly downAfterMs: number;
  readonly busyTimeoutMs: number;
  /** Absent for the default. */
  readonly presumeDeadAfterMs?: number | "off";
  readonly maxLagMs: number;
  readonly maxDisconnectMs: number;
  readonly maxDiscardBytes: number;
  readonly backups: number;
  readonly maxBackupBytes: number;
  /** Reach servers at the IP addresses that their agents report. Absent for their configured names. */
  readonly connectBy?: "ip";
  /** How many servers must respond before the first primary is chosen. */
  readonly bootstrapExpect?: number;
  /** How long a replica that has restarted waits for the last primary. */
  readonly waitForPrimaryMs?: number;
};

const DEFAULTS = CONFIG_DEFAULTS.failover;

const timeout = { ...TIMER, minMs: 100 };
/** Replication is sampled once per second, so a smaller bound could not be verified. */
const replicationBound = { ...TIMER, minMs: 2_000 };
const size = byteSize({
  minBytes: 0,
  maxBytes: 2 ** 40,
  advice: "use a value such as 0, 64KiB or 2GiB, up to 1024GiB",
});

const PRESUMPTION_ADVICE = "use off, or a duration of at least 5s";
const presumption = z
  .union([z.string(), z.number(), z.boolean()], { error: PRESUMPTION_ADVICE })
  .transform((value, context): number | "off" => {
    if (value === "off" || value === false) return "off";
    try {
      return parseDuration(value === true ? "true" : value, { ...TIMER, minMs: 5_000 });
    } catch (thrown) {
      return refuseValue(context, `${messageOf(thrown)}; ${PRESUMPTION_ADVICE}`);
    }
  });

/** When a Redis primary is replaced, which replica may replace it, and what happens to diverged data. */
export const failoverPolicy = z
  .strictObject({
    down_after: durationOr(DEFAULTS.downAfterMs, timeout).describe(
      "Start a failover when the primary is stopped, stuck or unreachable for this long. Also the duration of its lease",
    ),
    busy_timeout: durationOr(DEFAULTS.busyTimeoutMs, timeout).describe(
      "Wait this long for a primary that is working but does not respond, such as during a Lua script",
    ),
    presume_dead_after: presumption
      .prefault(formatDuration(DEFAULTS.presumeDeadAfterMs))
      .describe("Replace a primary that vanished together with its agent after this long, or never (off)"),
    max_lag: durationOr(DEFAULTS.maxLagMs, replicationBound).describe(
      "A replica that lags by more than this is not promoted automatically",
    ),
    max_disconnect: durationOr(DEFAULTS.maxDisconnectMs, replicationBound).describe(
      "A replica that was disconnected for longer is not promoted automatically",
    ),
    max_discard: size
      .prefault(DEFAULTS.maxDiscardBytes)
      .describe("Diverged writes up to this size are discarded without a backup"),
    backups: z
      .int()
      .min(0)
      .max(100)
      .default(DEFAULTS.backups)
      .describe(
        "Number of backups of diverged datasets that each host keeps. With 0, a diverged server waits for an operator",
      ),
    max_backup_size: size
      .prefault(`${DEFAULTS.maxBackupBytes / 2 ** 30}GiB`)
      .describe("A larger diverged dataset stays fenced until an operator resyncs the node"),
    connect_by: z
      .enum(["name", "ip"])
      .default("name")
      .describe(
        "Reach a node that has a host name through DNS (name), or at the IP address that its agent reports (ip)",
      ),
    bootstrap_expect: z
      .int()
      .min(0)
      .max(1_000)
      .default(0)
      .describe(
        "Choose the first primary only when this many servers respond. Set it if agents register the nodes",
      ),
    wait_for_primary: durationOr(0, { ...TIMER, minMs: 0 }).describe(
      "After all servers have restarted, prefer the last primary's data, and wait this long for it",
    ),
  })
  .transform((value): FailoverPolicy => ({
    downAfterMs: value.down_after,
    busyTimeoutMs: value.busy_timeout,
    ...(value.presume_dead_after === DEFAULTS.presumeDeadAfterMs
      ? {}
      : { presumeDeadAfterMs: value.presume_dead_after }),
    maxLagMs: value.max_lag,
    maxDisconnectMs: value.max_disconnect,
    maxDiscardBytes: value.max_discard,
    backups: value.backups,
    maxBackupBytes: value.max_backup_size,
    ...(value.connect_by === "ip" ? { connectBy: value.connect_by } : {}),
    ...(value.bootstrap_expect === 0 ? {} : { bootstrapExpect: value.bootstrap_expect }),
    ...(value.wait_for_primary === 0 ? {} : { waitForPrimaryMs: value.wait_for_primary }),
  }));
