import { systemClock, type Clock } from "../../common/async/clock.js";
import { infoOptions, type InfoOptions } from "../../common/config/checks/info.js";
import type { HealthCheck, CheckContext } from "../check.js";
import { parseOptions } from "../parse-options.js";
import { ConnectionError } from "../../redis/resp/connection-error.js";
import type { RedisConnection } from "../../redis/resp/connection.js";
import { numberOf, parseInfo, type InfoFields } from "../../redis/info-text.js";
import { AnnouncedAddress } from "./announced-address.js";
import { judgeInfo } from "./judge-info.js";
import { judgeProxy, judgeWithoutInfo, unlessRefused } from "./other-questions.js";
import { sendOptional } from "./optional-command.js";
import { findingOfError, type Finding } from "./replies.js";
import { ReplyError } from "../../redis/resp/reply-reader.js";
import { parseRole, roleFromInfo, type RedisRole } from "../../redis/role.js";
import { RedisSession } from "./session.js";
import { guardWrites } from "./write-pause.js";

/** The canary expires by itself when nobody checks any more, seconds. */
const CANARY_TTL_SECONDS = 60;
/** Nobody lets a primary ping so seldom: with a longer `max_lag` its setting need not be known. */
const LONG_LAG_MS = 60_000;

/**
 * Redis check `info`: PING, ROLE and INFO on a persistent connection, and an opt-in canary write.
 * @throws ClusterduckError CONFIG_INVALID for options that its schema refuses.
 */
export function createInfoCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  const options = parseOptions(infoOptions, context.config);
  const session = new RedisSession(context, options, clock);
  const roundTrips = new RoundTrips();
  const announced = new AnnouncedAddress(clock);
  const ask = async (connection: RedisConnection): Promise<Finding> => {
    const startedAtMs = clock.monotonicMs();
    const [finding, address] = await Promise.all([
      look(connection, options, session),
      announced.facts(connection),
    ]);
    roundTrips.add(clock.monotonicMs() - startedAtMs);
    const facts = { ...finding.facts, ...address, round_trip_p99_ms: roundTrips.p99Text() };
    if (finding.outcome !== "passed" || options.canary === undefined || finding.facts?.role !== "primary") {
      return { ...finding, facts };
    }
    const answer = writeCanary(connection, options.canary, finding);
    const guarded = await guardWrites({ answer, session, clock, timeoutMs: context.config.timeoutMs });
    return { ...guarded, facts };
  };
  return {
    run: (signal) => session.run(signal, ask),
    close: () => session.close(),
  };
}

async function look(
  connection: RedisConnection,
  options: InfoOptions,
  session: RedisSession,
): Promise<Finding> {
  if (connection.isBrief) return judgeProxy(connection, options);
  const [ping, role, info] = await Promise.allSettled([
    // INFO answers where PING says LOADING, MISCONF or MASTERDOWN, so both are asked.
    sendOptional(connection, "PING"),
    sendOptional(connection, "ROLE"),
    connection.send("INFO", []),
  ]);
  if (info.status === "rejected") return judgeWithoutInfo(connection, info.reason, options);
  if (typeof info.value !== "string")
    throw new ConnectionError("protocol", "the reply to INFO is not a string");
  const fields = await withClusterState(connection, parseInfo(info.value));
  session.identify(connection, fields);
  const answers = {
    role: roleOf(role, fields),
    fields,
    minReplicasToWrite: await minReplicas(connection, fields),
    pingSeconds: await pingSeconds(connection, options),
  };
  const judged = judgeInfo(answers, options);
  if (judged.outcome !== "passed" || ping.status === "fulfilled") return judged;
  const complaint = findingOfError(ping.reason);
  // An error with no known meaning does not count against a server that responds to INFO.
  const isUnexplained = complaint.outcome === "failed" && complaint.reason === "mismatch";
  return isUnexplained
    ? judged
    : { ...complaint, ...(judged.facts === undefined ? {} : { facts: judged.facts }) };
}

function roleOf(reply: PromiseSettledResult<unknown>, fields: InfoFields): RedisRole {
  if (reply.status === "rejected" && !(reply.reason instanceof ReplyError)) throw reply.reason;
  const role = parseRole(reply.status === "fulfilled" ? (reply.value ?? null) : null);
  return role.kind === "unknown" ? roleFromInfo(fields) : role;
}

/** A node of a Redis Cluster that is down answers PING and INFO as ever, and every user with CLUSTERDOWN. */
async function withClusterState(connection: RedisConnection, fields: InfoFields): Promise<InfoFields> {
  if (fields.get("cluster_enabled") !== "1") return fields;
  const reply = await unlessRefused(connection, "CLUSTER", ["INFO"]);
  return new Map([...fields, ...parseInfo(String(reply))]);
}

/** INFO counts the good replicas where some are demanded, but does not say how many. */
async function minReplicas(connection: RedisConnection, fields: InfoFields): Promise<number | null> {
  if (numberOf(fields, "min_slaves_good_slaves") === undefined) return null;
  return setting(connection, "min-replicas-to-write");
}

/** An idle primary is heard of so often: a shorter lag means nothing. */
async function pingSeconds(connection: RedisConnection, { max_lag }: InfoOptions): Promise<number | null> {
  if (max_lag === undefined || max_lag > LONG_LAG_MS) return null;
  return setting(connection, "repl-ping-replica-period");
}

/** Null: not told. CONFIG is often forbidden. */
async function setting(connection: RedisConnection, name: string): Promise<number | null> {
  try {
    const reply = await sendOptional(connection, "CONFIG", ["GET", name]);
    const value = Array.isArray(reply) ? Number(reply[1]) : NaN;
    return Number.isInteger(value) ? value : null;
  } catch (thrown) {
    if (thrown instanceof ReplyError) return null;
    throw thrown;
  }
}

async function writeCanary(connection: RedisConnection, key: string, passed: Finding): Promise<Finding> {
  try {
    await connection.send("SET", [key, "clusterduck", "EX", String(CANARY_TTL_SECONDS)]);
    return passed;
  } catch (thrown) {
    if (!(thrown instanceof ReplyError)) throw thrown;
    return findingOfError(thrown);
  }
}

/** How many of the last round trips count. */
const KEPT = 100;

/** The last round trips of one check. */
class RoundTrips {
  readonly #durationsMs: number[] = [];
  #next = 0;

  add(durationMs: number): void {
    this.#durationsMs[this.#next] = durationMs;
    this.#next = (this.#next + 1) % KEPT;
  }

  /** The 99th percentile in milliseconds, to two digits: finer ones would change in every report. */
  p99Text(): string {
    const sorted = [...this.#durationsMs].sort((a, b) => a - b);
    const value = sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * 0.99))] ?? 0;
    return String(Number(value.toPrecision(2)));
  }
}
