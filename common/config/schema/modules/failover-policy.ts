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
    "Start a failover when the primary is stopped, stuck or unreachable for this long. Also the duration of its lease",
  ),
  busyTimeoutMs: key("busy_timeout", durationOr(DEFAULTS.busyTimeoutMs, timeout)).describe(
    "Wait this long for a primary that is working but does not respond, such as during a Lua script",
  ),
  presumeDeadAfterMs: defaulted(
    "presume_dead_after",
    presumption,
    formatDuration(DEFAULTS.presumeDeadAfterMs),
  )
    .absentIf(DEFAULTS.presumeDeadAfterMs)
    .printedIfAbsent(DEFAULTS.presumeDeadAfterMs)
    .describe(
      "Replace a primary this long after its connections and its agent's were reset together, or never (off)",
    ),
  maxLagMs: key("max_lag", durationOr(DEFAULTS.maxLagMs, replicationBound)).describe(
    "A replica that lags by more than this is not promoted automatically",
  ),
  maxDisconnectMs: key("max_disconnect", durationOr(DEFAULTS.maxDisconnectMs, replicationBound)).describe(
    "A replica that was disconnected for longer is not promoted automatically",
  ),
  maxDiscardBytes: defaulted("max_discard", size, DEFAULTS.maxDiscardBytes).describe(
    "Diverged writes up to this size are discarded without a backup",
  ),
  backups: defaulted("backups", z.int().min(0).max(100), DEFAULTS.backups).describe(
    "Number of backups of diverged datasets that each host keeps. With 0, a diverged server waits for an operator",
  ),
  maxBackupBytes: optionalOr("max_backup_size", backupSize(size), UNSET_BACKUP_BYTES).describe(
    "A larger diverged dataset stays fenced until an operator resyncs the node. By default the free disk space is the limit",
  ),
  connectBy: defaulted("connect_by", z.enum(["name", "ip"]), "name")
    .absentIf("name")
    .describe(
      "Reach a node that has a host name through DNS (name), or at the IP address that its agent reports (ip)",
    ),
  bootstrapExpect: defaulted("bootstrap_expect", z.int().min(0).max(1_000), 0)
    .absentIf(0)
    .describe(
      "Choose the first primary only when this many servers respond. Set it if agents register the nodes",
    ),
  waitForPrimaryMs: defaulted("wait_for_primary", delay, "0s")
    .absentIf(0)
    .describe("After all servers have restarted, prefer the last primary's data, and wait this long for it"),
  acceptDataLoss: defaulted("accept_data_loss", z.boolean(), false)
    .absentIf(false)
    .describe(
      "For caches: promote a server that is empty or beyond max_lag, instead of waiting for an operator",
    ),
  waitReplicas: defaulted("wait_replicas", z.int().min(0).max(100), 0)
    .absentIf(0)
    .describe(
      "Clients confirm important writes with WAIT and this number. A failover then waits rather than lose one",
    ),
  waitAof: defaulted("wait_aof", z.boolean(), false)
    .absentIf(false)
    .describe(
      "Clients confirm with WAITAOF 1 and the number in wait_replicas, so the primary's AOF has those writes",
    ),
  externalPrimary: optional("external_primary", nodeAddr).describe(
    "A node without an agent whose data the cluster takes over. It is the primary until an operator promotes another node",
  ),
});
export type FailoverPolicy = ModelOf<typeof failoverPolicy>;
