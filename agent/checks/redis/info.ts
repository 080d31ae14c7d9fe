import { systemClock, type Clock } from "../../../common/async/clock.js";
import { infoOptions, type InfoOptions } from "../../../common/config/checks/info.js";
import type { CheckContext, HealthCheck, ProbeFinding } from "../check.js";
import { parseOptions } from "../parse-options.js";
import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import type { RedisConnection } from "../../../common/redis/resp/connection.js";
import { numberOf, parseInfo, type InfoFields } from "../../../common/redis/info-text.js";
import { AnnouncedAddress } from "./announced-address.js";
import { CHECKED_LINES, evaluateInfo } from "./evaluate-info.js";
import { probeRedisProxy, probeWithoutInfo, sendUnlessRejected } from "./fallbacks.js";
import { sendOptional } from "./optional-command.js";
import { findingOfError } from "./replies.js";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import { parseRole, roleFromInfo, type RedisRole } from "../../../common/redis/role.js";
import { RedisSession } from "./session.js";
import { PauseProbe, WRITES_PAUSED, detectWritePause } from "./write-pause.js";

/** The canary key expires by itself when the checks stop. */
const CANARY_TTL_SECONDS = 60;
/** No realistic `repl-ping-replica-period` is this long, so with a longer `max_lag` it is not queried. */
const LONG_LAG_MS = 60_000;

/** The Redis check `info`: PING, ROLE, INFO and an optional write. @throws ClusterduckError CONFIG_INVALID */
export function createInfoCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  const options = parseOptions(infoOptions, context.config);
  const session = new RedisSession(context, options, clock);
  const roundTrips = new RoundTrips();
  const announced = new AnnouncedAddress(clock);
  const pauseProbe = new PauseProbe(session, clock);
  const probe = async (connection: RedisConnection): Promise<ProbeFinding> => {
    const startedAtMs = clock.monotonicMs();
    const [finding, address] = await connection.together(() =>
      Promise.all([queryServer(connection, options, session), announced.facts(connection)]),
    );
    roundTrips.add(clock.monotonicMs() - startedAtMs);
    // The finding's facts are new, and so many that a copy would cost as much as reading them.
    const facts = Object.assign(finding.facts ?? {}, address, { round_trip_p99_ms: roundTrips.p99Text() });
    if (finding.outcome !== "passed" || finding.facts?.role !== "primary") return { ...finding, facts };
    if (options.canary === undefined) {
      // Redis Cluster would redirect the probe.
      const blockedCount =
        (facts.redis_mode ?? facts.server_mode) === "standalone" ? Number(facts.blocked_clients ?? 0) : 0;
      return { ...(pauseProbe.isPaused(blockedCount, startedAtMs) ? WRITES_PAUSED : finding), facts };
    }
    const write = writeCanary(connection, options.canary, finding);
    const written = await detectWritePause({ write, session, clock, timeoutMs: context.config.timeoutMs });
    return { ...written, facts };
  };
  return {
    run: (signal) => session.run(signal, probe),
    close: () => session.close(),
  };
}

async function queryServer(
  connection: RedisConnection,
  options: InfoOptions,
  session: RedisSession,
): Promise<ProbeFinding> {
  if (connection.isBrief) return probeRedisProxy(connection, options);
  const [ping, role, info] = await Promise.allSettled([
    // INFO still works when PING returns LOADING, MISCONF or MASTERDOWN, so both are sent.
    sendOptional(connection, "PING"),
    sendOptional(connection, "ROLE"),
    connection.send("INFO", []),
  ]);
  if (info.status === "rejected") return probeWithoutInfo(connection, info.reason, options);
  if (typeof info.value !== "string")
    throw new ConnectionError("protocol", "the reply to INFO is not a string");
  const fields = await withClusterState(connection, parseInfo(info.value, CHECKED_LINES));
  session.identifyProcess(connection, fields);
  // INFO counts the good replicas only if min-replicas-to-write is set, and omits the setting itself.
  const hasMinReplicas = numberOf(fields, "min_slaves_good_slaves") !== undefined;
  // A lag is normal if it is shorter than the period at which an idle primary pings its replicas.
  const hasShortLag = options.max_lag !== undefined && options.max_lag <= LONG_LAG_MS;
  const replies = {
    role: roleOf(role, fields),
    fields,
    minReplicasToWrite: hasMinReplicas ? await readSetting(connection, "min-replicas-to-write") : null,
    pingSeconds: hasShortLag ? await readSetting(connection, "repl-ping-replica-period") : null,
  };
  const evaluated = evaluateInfo(replies, options);
  if (evaluated.outcome !== "passed" || ping.status === "fulfilled") return evaluated;
  const pingFinding = findingOfError(ping.reason);
  // An error with no known meaning does not count against a server that responds to INFO.
  const isUnexplained = pingFinding.outcome === "failed" && pingFinding.reason === "mismatch";
  return isUnexplained
    ? evaluated
    : { ...pingFinding, ...(evaluated.facts === undefined ? {} : { facts: evaluated.facts }) };
}

function roleOf(reply: PromiseSettledResult<unknown>, fields: InfoFields): RedisRole {
  if (reply.status === "rejected" && !(reply.reason instanceof ReplyError)) throw reply.reason;
  const role = parseRole(reply.status === "fulfilled" ? (reply.value ?? null) : null);
  return role.kind === "unknown" ? roleFromInfo(fields) : role;
}

/** Adds the fields of CLUSTER INFO, because a Redis Cluster that is down still responds to PING and INFO. */
async function withClusterState(connection: RedisConnection, fields: InfoFields): Promise<InfoFields> {
  if (fields.get("cluster_enabled") !== "1") return fields;
  const reply = await sendUnlessRejected(connection, "CLUSTER", ["INFO"]);
  return new Map([...fields, ...parseInfo(String(reply), CHECKED_LINES)]);
}

/** Reads an integer setting. Null if it is unavailable, as CONFIG is often forbidden. */
async function readSetting(connection: RedisConnection, name: string): Promise<number | null> {
  try {
    const reply = await sendOptional(connection, "CONFIG", ["GET", name]);
    const value = Array.isArray(reply) ? Number(reply[1]) : NaN;
    return Number.isInteger(value) ? value : null;
  } catch (thrown) {
    if (thrown instanceof ReplyError) return null;
    throw thrown;
  }
}

async function writeCanary(
  connection: RedisConnection,
  key: string,
  passed: ProbeFinding,
): Promise<ProbeFinding> {
  try {
    await connection.send("SET", [key, "clusterduck", "EX", String(CANARY_TTL_SECONDS)]);
    return passed;
  } catch (thrown) {
    if (!(thrown instanceof ReplyError)) throw thrown;
    return findingOfError(thrown);
  }
}

const ROUND_TRIP_SAMPLES = 100;

/** A ring buffer of one check's latest round-trip times. */
class RoundTrips {
  readonly #durationsMs: number[] = [];
  #next = 0;

  add(durationMs: number): void {
    this.#durationsMs[this.#next] = durationMs;
    this.#next = (this.#next + 1) % ROUND_TRIP_SAMPLES;
  }

  /** The 99th percentile in milliseconds. Two significant digits, or it would change in every report. */
  p99Text(): string {
    // Of at most 100 samples, that is the largest.
    return String(Number(Math.max(0, ...this.#durationsMs).toPrecision(2)));
  }
}
