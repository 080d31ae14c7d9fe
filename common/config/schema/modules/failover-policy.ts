import * as z from "zod";
import { messageOf } from "../../../errors.js";
import { formatDuration, parseDuration } from "../../../text/duration.js";
import { CONFIG_DEFAULTS } from "../../defaults.js";
import { byteSize } from "../byte-size.js";
import type { ModelOf } from "../codec.js";
import { formats } from "../hints.js";
import { refuseValue } from "../issues.js";
import { defaulted, key, optional, optionalOr, section } from "../keys.js";
import { TIMER, delay, durationOr, nodeAddr } from "../values.js";
import { UNSET_BACKUP_BYTES, backupSize } from "./backup-size.js";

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
export const presumption = z
  .union([z.string(), z.number(), z.boolean()], { error: PRESUMPTION_ADVICE })
  .register(z.globalRegistry, { title: "duration" })
  .transform((value, context): number | "off" => {
    if (value === "off" || value === false) return "off";
    try {
      return parseDuration(value === true ? "true" : value, { ...TIMER, minMs: 5_000 });
    } catch (thrown) {
      return refuseValue(context, `${messageOf(thrown)}; ${PRESUMPTION_ADVICE}`);
    }
  })
  .register(formats, { format: formatDuration });

/** When a Redis primary is replaced, which replica may replace it, and what happens to diverged data. */
export const failoverPolicy = section({
  downAfterMs: key("down_after", durationOr(DEFAULTS.downAfterMs, timeout)).describe(
    "Fail over when the primary is stopped, hung or unreachable this long. Also the length of its lease, at least 1.2 s. Keep it 2 s above any usual pause",
  ),
  busyTimeoutMs: key("busy_timeout", durationOr(DEFAULTS.busyTimeoutMs, timeout)).describe(
    "Wait this long before stopping a script or replacing a busy primary. Keep it above your slowest command. A lower value also shortens the wait for data",
  ),
  presumeDeadAfterMs: defaulted(
    "presume_dead_after",
    presumption,
    formatDuration(DEFAULTS.presumeDeadAfterMs),
  )
    .absentIf(DEFAULTS.presumeDeadAfterMs)
    .printedIfAbsent(DEFAULTS.presumeDeadAfterMs)
    .describe(
      "Fail over this long after the connections of the primary and its agent ended together. At least `5s`, or `off`",
    ),
  maxLagMs: key("max_lag", durationOr(DEFAULTS.maxLagMs, replicationBound)).describe(
    "A replica that lags by more than this is not promoted automatically",
  ),
  maxDisconnectMs: key("max_disconnect", durationOr(DEFAULTS.maxDisconnectMs, replicationBound)).describe(
    "A replica that was disconnected for longer is not promoted automatically",
  ),
  maxDiscardBytes: defaulted("max_discard", size, DEFAULTS.maxDiscardBytes).describe(
    "Discard diverged writes up to this size without a backup. Raise it for caches",
  ),
  backups: defaulted("backups", z.int().min(0).max(100), DEFAULTS.backups).describe(
    "Backups of each kind to keep per cluster and host. With 0, a diverged server waits for an operator",
  ),
  maxBackupBytes: optionalOr("max_backup_size", backupSize(size), UNSET_BACKUP_BYTES).describe(
    "A server with a larger diverged dataset stays fenced until you raise the limit, or discard its data with `duckctl nodes resync`. Default: no limit, but a backup needs twice its size in free disk space",
  ),
  connectBy: defaulted("connect_by", z.enum(["name", "ip"]), "name")
    .absentIf("name")
    .describe("Reach a node with a host name through DNS, or at the IP address that its agent reports"),
  bootstrapExpect: defaulted("bootstrap_expect", z.int().min(0).max(1_000), 0)
    .absentIf(0)
    .describe(
      "Choose the first primary only when this many servers respond. Set it if agents register the nodes",
    ),
  waitForPrimaryMs: defaulted("wait_for_primary", delay, "0s")
    .absentIf(0)
    .describe(
      "After all servers have restarted, wait this long for the last primary and its data. Also replaces the 30 s wait for data. 0 is off",
    ),
  acceptDataLoss: defaulted("accept_data_loss", z.boolean(), false)
    .absentIf(false)
    .describe(
      "For caches: promote a server that is empty or beyond `max_lag`, instead of waiting for an operator",
    ),
  waitReplicas: defaulted("wait_replicas", z.int().min(0).max(100), 0)
    .absentIf(0)
    .describe(
      "Clients confirm important writes with `WAIT` and this number. A failover then waits rather than lose one. 0 is off",
    ),
  waitAof: defaulted("wait_aof", z.boolean(), false)
    .absentIf(false)
    .describe(
      "Clients confirm with `WAITAOF 1` and the number in `wait_replicas`, which covers a power loss",
    ),
  externalPrimary: optional("external_primary", nodeAddr).describe(
    "One of `nodes`, without an agent, to migrate from. It is the primary, without failover, until you promote another node",
  ),
});
export type FailoverPolicy = ModelOf<typeof failoverPolicy>;
