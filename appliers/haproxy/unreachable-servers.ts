import type { RuntimeChannel } from "./cli.js";
import type { Clock } from "../../common/async/clock.js";
import { throttleByCost } from "../file/health.js";
import { parseStats } from "./stats.js";

/** Counts of connection attempts. */
type Counts = { readonly failed: number; readonly succeeded: number };

/** Type masks of `show stat`. Source: management manual. */
const BACKENDS = 2;
const SERVERS = 4;

/**
 * Returns a function that lists the servers in rotation that HAProxy cannot reach, for example because of a chroot or
 * firewall, even if health checks from elsewhere pass. A server stays listed until it responds or leaves rotation. A
 * backend may have thousands of servers, so their counters are read only when its connections fail.
 */
export function createUnreachableCheck(
  channel: RuntimeChannel,
  clock: Pick<Clock, "monotonicMs">,
): () => Promise<readonly string[]> {
  const markedDown = throttleByCost(clock, async () =>
    parseStats(await channel.run([`show stat -1 ${SERVERS} -1`]))
      .filter(isMarkedDown)
      .map(nameOf),
  );
  let lastFailures: ReadonlyMap<string, number> = new Map();
  let before: ReadonlyMap<string, Counts> = new Map();
  let reported: ReadonlySet<string> = new Set();

  return async () => {
    const backends = parseStats(await channel.run([`show stat -1 ${BACKENDS} -1`]));
    const failures = new Map(backends.map((line) => [line["pxname"] ?? "", countsOf(line).failed]));
    const suspects = [...failures].filter(
      ([name, failed]) =>
        failed > (lastFailures.get(name) ?? 0) ||
        [...reported].some((server) => server.startsWith(`${name}/`)),
    );
    const texts = await Promise.all(
      suspects.map(([name]) => channel.run([`show stat ${name} ${SERVERS} -1`])),
    );
    const now = new Map<string, Counts>();
    const unreachable = new Set<string>();
    for (const line of texts.flatMap(parseStats)) {
      const server = nameOf(line);
      const counts = countsOf(line);
      now.set(server, counts);
      if (/^(MAINT|DOWN|DRAIN)/.test(line["status"] ?? "")) continue;
      const last = before.get(server) ?? { failed: 0, succeeded: 0 };
      const hasNoSuccess = counts.succeeded <= last.succeeded;
      if (hasNoSuccess && (counts.failed > last.failed || reported.has(server))) unreachable.add(server);
    }
    lastFailures = failures;
    before = now;
    reported = unreachable;
    return [...new Set([...unreachable, ...(await markedDown())])].sort();
  };
}

/** Long enough for a dead server to leave rotation, and for a returning one to pass HAProxy's own checks. */
const DISAGREEMENT_SEC = 10;

/** Whether HAProxy's own health check keeps a server down that clusterduck has in rotation. */
function isMarkedDown({ status = "", lastchg }: Readonly<Record<string, string>>): boolean {
  return /^DOWN(?! \(agent)/.test(status) && Number(lastchg) >= DISAGREEMENT_SEC;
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
