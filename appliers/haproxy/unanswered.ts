import type { RuntimeChannel } from "./cli.js";
import type { Clock } from "../../common/async/clock.js";
import { throttleByCost } from "../file/health.js";
import { readStats } from "./stats.js";

/** Attempts to connect. */
type Counts = { readonly failed: number; readonly answered: number };

/** Kinds of lines that `show stat` gives. Source: management manual, "show stat". */
const BACKENDS = 2;
const SERVERS = 4;

/**
 * Servers in use from which HAProxy itself gets nothing, whatever checks see from elsewhere: it may sit in a chroot, in
 * another network, or behind another firewall. One is named until something comes back from it or it is taken out. The
 * servers of a backend, which may be thousands, are asked about only when its connections fail.
 */
export function unansweredWatch(
  channel: RuntimeChannel,
  clock: Pick<Clock, "monotonicMs">,
): () => Promise<readonly string[]> {
  const avoided = throttleByCost(clock, async () =>
    readStats(await channel.run([`show stat -1 ${SERVERS} -1`]))
      .filter(isAvoided)
      .map(nameOf),
  );
  let failedOf: ReadonlyMap<string, number> = new Map();
  let before: ReadonlyMap<string, Counts> = new Map();
  let named: ReadonlySet<string> = new Set();

  return async () => {
    const backends = readStats(await channel.run([`show stat -1 ${BACKENDS} -1`]));
    const failing = new Map(backends.map((line) => [line["pxname"] ?? "", countsOf(line).failed]));
    const suspects = [...failing].filter(
      ([name, failed]) =>
        failed > (failedOf.get(name) ?? 0) || [...named].some((server) => server.startsWith(`${name}/`)),
    );
    const texts = await Promise.all(
      suspects.map(([name]) => channel.run([`show stat ${name} ${SERVERS} -1`])),
    );
    const now = new Map<string, Counts>();
    const unanswered = new Set<string>();
    for (const line of texts.flatMap(readStats)) {
      const server = nameOf(line);
      const counts = countsOf(line);
      now.set(server, counts);
      if (/^(MAINT|DOWN|DRAIN)/.test(line["status"] ?? "")) continue;
      const last = before.get(server) ?? { failed: 0, answered: 0 };
      const isSilent = counts.answered <= last.answered;
      if (isSilent && (counts.failed > last.failed || named.has(server))) unanswered.add(server);
    }
    failedOf = failing;
    before = now;
    named = unanswered;
    return [...new Set([...unanswered, ...(await avoided())])].sort();
  };
}

/** Seconds. What has died is out of use long before, and what returns has passed HAProxy's own checks. */
const DISAGREEMENT_SEC = 10;

/** HAProxy's own check finds a server down that is in use: nobody gets there, though all else says that it is well. */
function isAvoided({ status = "", lastchg }: Readonly<Record<string, string>>): boolean {
  return /^DOWN(?! \(agent)/.test(status) && Number(lastchg) >= DISAGREEMENT_SEC;
}

function nameOf(line: Readonly<Record<string, string>>): string {
  return `${line["pxname"]}/${line["svname"]}`;
}

function countsOf(line: Readonly<Record<string, string>>): Counts {
  const sum = (...names: readonly string[]) =>
    names.reduce((total, name) => total + Number(line[name] ?? 0), 0);
  // Each retry, and each move to another server, is for an attempt that failed.
  const failed = sum("econ", "wretr", "wredis");
  return { failed, answered: sum("connect", "reuse") - failed };
}
