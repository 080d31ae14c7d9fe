import type { RuntimeChannel } from "./cli.js";
import type { Clock } from "../../../common/async/clock.js";
import { originalServerOf } from "../../../common/model/checked-backend.js";
import { groupBy } from "../../../common/group-by.js";
import { throttleByCost } from "../file/health/health.js";
import { parseStats } from "./stats.js";

/** Counts of connection attempts. */
type Counts = { readonly failed: number; readonly succeeded: number };

/** Type masks of `show stat`. Source: management manual. */
const BACKENDS = 2;
const SERVERS = 4;

/** Without new connections nothing shows that a server has recovered, so the evidence against it expires. */
const FAILURE_KEPT_MS = 20_000;

/**
 * Returns a function that lists the servers in rotation that HAProxy cannot reach, for example because of a chroot or
 * firewall, even if health checks from elsewhere pass. A server stays listed until it responds, leaves rotation, or no
 * connection to it has failed for `FAILURE_KEPT_MS`. A backend may have thousands of servers, so their counters are read only when its connections fail.
 */
export function createUnreachableCheck(
  channel: RuntimeChannel,
  clock: Pick<Clock, "monotonicMs">,
): () => Promise<readonly string[]> {
  let down = new Set<string>();
  const markedDown = throttleByCost(clock, async () => {
    const all = parseStats(await channel.run([`show stat -1 ${SERVERS} -1`]));
    const disabled = new Set(all.filter(({ status }) => status === "MAINT").map(nameOf));
    const lines = all.filter((line) => isMarkedDown(line) && !disabled.has(originalServerOf(nameOf(line))));
    // A reload restarts `lastchg`.
    const lasting = lines.filter(
      (line) => Number(line["lastchg"]) >= DISAGREEMENT_SEC || down.has(nameOf(line)),
    );
    down = new Set(lasting.map(nameOf));
    return down;
  });
  /** By backend. Null before the first query, whose counters may be of any age. */
  let lastFailures: ReadonlyMap<string, number> | null = null;
  /** The last counters that were read of each backend's servers. */
  const before = new Map<string, ReadonlyMap<string, Counts>>();
  /** When a connection to each listed server last failed. */
  let failedAtMs: ReadonlyMap<string, number> = new Map();

  return async () => {
    const backends = parseStats(await channel.run([`show stat -1 ${BACKENDS} -1`]));
    const failures = new Map(backends.map((line) => [line["pxname"] ?? "", countsOf(line).failed]));
    const suspects = [...failures].filter(
      ([name, failed]) =>
        failed !== (lastFailures?.get(name) ?? 0) ||
        [...failedAtMs.keys()].some((server) => server.startsWith(`${name}/`)),
    );
    const texts = await Promise.all(
      suspects.map(([name]) => channel.run([`show stat ${name} ${SERVERS} -1`])),
    );
    const nowMs = clock.monotonicMs();
    const unreachable = new Map<string, number>();
    for (const [backend, lines] of groupBy(texts.flatMap(parseStats), ({ pxname = "" }) => pxname)) {
      for (const line of lastFailures === null ? [] : lines) {
        if (/^(MAINT|DOWN|DRAIN)/.test(line["status"] ?? "")) continue;
        const [server, counts] = [nameOf(line), countsOf(line)];
        const last = before.get(backend)?.get(server) ?? { failed: 0, succeeded: 0 };
        const atMs = counts.failed > last.failed ? nowMs : (failedAtMs.get(server) ?? -Infinity);
        if (counts.succeeded <= last.succeeded && nowMs - atMs < FAILURE_KEPT_MS)
          unreachable.set(server, atMs);
      }
      before.set(backend, new Map(lines.map((line) => [nameOf(line), countsOf(line)])));
    }
    for (const backend of before.keys()) if (!failures.has(backend)) before.delete(backend);
    lastFailures = failures;
    failedAtMs = unreachable;
    const servers = [...unreachable.keys(), ...(await markedDown())];
    return [...new Set(servers.map(originalServerOf))].sort();
  };
}

/** Long enough for a dead server to leave rotation, and for a returning one to pass HAProxy's own checks. */
const DISAGREEMENT_SEC = 10;

/** Whether HAProxy's own health check keeps a server down that clusterduck has in rotation. */
function isMarkedDown({ status = "" }: Readonly<Record<string, string>>): boolean {
  return /^DOWN(?! \(agent)/.test(status);
}

function nameOf(line: Readonly<Record<string, string>>): string {
  return `${line["pxname"]}/${line["svname"]}`;
}

function countsOf(line: Readonly<Record<string, string>>): Counts {
  const sum = (...names: readonly string[]) =>
    names.reduce((total, name) => total + Number(line[name] ?? 0), 0);
  // Each retry and each redispatch stands for a failed attempt.
  const failed = sum("econ", "wretr", "wredis");
  return { failed, succeeded: sum("connect", "reuse") - failed };
}
