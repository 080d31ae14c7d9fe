/** Compares each managed proxy with a plain one in the same run, and DNS, the trigger and `status` with the truth at the end. */
import type { ClientRequest, Ending, TrafficHistory } from "./history.js";
import { MANAGED, PROXIES, REQUESTS_PER_SECOND } from "./schedule.js";
import type { Proxy } from "./schedule.js";

export const SLOW_MS = 900;
/** Two equal proxies differ by chance, because their checks run up to one second apart. */
const MARGIN = { factor: 1.2, requests: REQUESTS_PER_SECOND } as const;

export const ENDING_RULES = ["dns", "trigger", "status"] as const;
export type TrafficViolation = {
  readonly rule: (typeof MANAGED | typeof ENDING_RULES)[number];
  readonly text: string;
};
export type TrafficJudgement = {
  readonly violations: readonly TrafficViolation[];
  /** To each proxy. */
  readonly sent: number;
  readonly bad: Readonly<Record<Proxy, number>>;
  /** The requests that were bad at every proxy, as when no server works. They excuse nothing. */
  readonly badEverywhere: number;
};

export function isBad({ outcome, durationMs }: ClientRequest): boolean {
  return outcome !== "200" || durationMs > SLOW_MS;
}

export function judgeTraffic({ requests, ending }: TrafficHistory): TrafficJudgement {
  const all = requests.filter(isBad);
  const bad = Object.fromEntries(
    PROXIES.map((name) => [name, all.filter(({ proxy }) => proxy === name).length]),
  ) as Record<Proxy, number>;
  const worse = MANAGED.flatMap((rule) => {
    const rival = all.filter(
      ({ proxy, hasAgent }) => proxy === (rule === "nginx" && !hasAgent ? "plain-nginx" : "plain-haproxy"),
    ).length;
    if (bad[rule] <= rival * MARGIN.factor + MARGIN.requests) return [];
    return [{ rule, text: `${bad[rule]} bad requests, and its rival had ${rival}` }];
  });
  const badTimes = PROXIES.map(
    (name) => new Set(all.filter(({ proxy }) => proxy === name).map(({ sentMs }) => sentMs)),
  );
  const badEverywhere = all.filter(
    ({ proxy, sentMs }) => proxy === "plain-haproxy" && badTimes.every((times) => times.has(sentMs)),
  ).length;
  return {
    violations: [...worse, ...judgeEnding(ending)],
    sent: requests.length / PROXIES.length,
    bad,
    badEverywhere,
  };
}

export function judgeEnding(ending: Ending): readonly TrafficViolation[] {
  const texts = {
    dns: falseList(ending, ending.dns, (node) => node.replace(/:.*/, "")),
    trigger: falseList(ending, ending.triggered, (node) => node),
    status: falseStatus(ending),
  };
  return ENDING_RULES.flatMap((rule) => texts[rule].map((text) => ({ rule, text })));
}

/** A true list is the rotation. While any node works, it is not empty and has only nodes that work. */
function falseList(
  { truth, status }: Ending,
  list: readonly string[] | null,
  nameOf: (node: string) => string,
): readonly string[] {
  if (list === null) return ["gives no list"];
  const show = (names: readonly string[]): string => `[${[...new Set(names)].sort().join(", ")}]`;
  const working = Object.keys(truth)
    .filter((node) => truth[node] === "works")
    .map(nameOf);
  if (working.length > 0 && (list.length === 0 || list.some((name) => !working.includes(name))))
    return [`ends with ${show(list)}, but the working nodes are ${show(working)}`];
  const rotation = status?.nodes.filter(({ active }) => active).map(({ addr }) => nameOf(addr)) ?? list;
  return show(list) === show(rotation)
    ? []
    : [`ends with ${show(list)}, but the rotation is ${show(rotation)}`];
}

function falseStatus({ truth, status }: Ending): readonly string[] {
  if (status === null) return ["duckctl fails"];
  const { nodes, healthy, headline, problems } = status;
  const working = Object.values(truth).filter((each) => each === "works").length;
  // Status may report a problem once for the cluster, with the number of nodes that have it.
  const isAboutGroup = (problem: string, condition: string): boolean => {
    const alike = nodes.filter(
      ({ addr, active }) => truth[addr] === condition && (condition !== "works" || !active),
    ).length;
    const count = Number(/(\d+) of \d+ nodes/.exec(problem)?.[1]);
    return problem.startsWith("cluster ") && (working === 0 || (count > 0 && count <= alike));
  };
  const texts = Object.entries(truth).flatMap(([name, condition]) => {
    const node = nodes.find(({ addr }) => addr === name);
    const isReported = problems.some((problem) => problem.includes(name) || isAboutGroup(problem, condition));
    if (node === undefined) return [`${name} is configured, but not listed`];
    if (condition !== "fails requests" && (node.state === "healthy") !== (condition === "works"))
      return [`${name} ${condition}, but is shown as ${node.state}`];
    if (isReported || (condition === "works" && node.active)) return [];
    return [
      `${name} ${condition === "works" ? "works and is out of rotation" : condition}, but no problem reports it`,
    ];
  });
  const deniesAll = [headline, ...problems].some((text) => /no healthy nodes/i.test(text));
  const inHeadline = /^(\d+) of \d+ nodes.{0,20} (is|are) healthy/.exec(headline)?.[1];
  const claimed = deniesAll ? 0 : Math.min(healthy, Number(inHeadline ?? healthy));
  return claimed < working ? [...texts, `counts ${claimed} of ${working} working nodes as healthy`] : texts;
}
