/** Says what becomes of each Sentinel setting. Pure. It prints no value that may be a secret. */
import type { MonitoredPrimary } from "./saved-settings.js";
import { globalSetting, primarySettings } from "./sentinel-conf.js";
import type { SentinelConf } from "./sentinel-conf.js";

export const SCRIPT_OPTIONS = ["notification-script", "client-reconfig-script"];
const REBOOT_OPTIONS = ["master-reboot-down-after-period", "primary-reboot-down-after-period"];

/** The settings of a master name that have no equivalent, each with what applies instead. */
const PER_PRIMARY: ReadonlyMap<string, string> = new Map([
  ["quorum", "a majority of the coordinators decides"],
  ["failover-timeout", "a failed step is retried within seconds"],
  ["parallel-syncs", "replicas are reconfigured without waiting for each other's sync"],
  ["notification-script", "the script will not run; configure notifications"],
  ["client-reconfig-script", "the script will not run; add a trigger or a load balancer to the cluster"],
  ["rename-command", "clusterduck uses the standard command names; the checklist shows what that prevents"],
  ...REBOOT_OPTIONS.map((name) => [name, "the agent fences a primary that has restarted"] as const),
]);

/** These become the cluster's name, nodes, timeouts and health check. */
const CARRIED = /^sentinel (monitor|known-replica|known-slave|down-after-milliseconds|auth-user|auth-pass)$/;
const CARRIED_WITH_TLS = /^tls-(replication|ca-cert-file|(client-)?(cert|key)-file)$/;

/** The first match applies. `SENTINEL REMOVE` leaves the global directives in place, so restore needs none of them. */
const OTHERS: readonly (readonly [RegExp, string])[] = [
  [
    /^(port|bind|unixsocket(perm)?|protected-mode|sentinel announce-(ip|port))$/,
    "clients connect to coordinator.sentinel or agent.sentinel",
  ],
  [
    /^(requirepass|user|aclfile|sentinel sentinel-(user|pass))$/,
    "if clients log in, set username and password_file in coordinator.sentinel",
  ],
  [/^tls-/, "set tls in coordinator.sentinel; protocols and ciphers are not configurable"],
  [/^sentinel (resolve|announce)-hostnames$/, "clients get the node addresses that are listed above"],
  [/^sentinel (myid|known-sentinel|(current|config|leader)-epoch)$/, "the state of Sentinel's elections"],
  [/^sentinel (?!deny-scripts-reconfig$)/, "unknown to clusterduck, so restore does not set it either"],
  [/^/, "settings of the Sentinel process"],
];

/** The options of a master name that no Sentinel command reports, as arguments of `SENTINEL SET`. */
export function unreportedOptions(conf: SentinelConf, primary: string): string[][] {
  const settings = primarySettings(conf, primary);
  const reboot = settings.findLast(({ name }) => REBOOT_OPTIONS.includes(name));
  return settings
    .filter((each) => each.name === "rename-command" || each === reboot)
    .map(({ name, args }) => [name, ...args]);
}

/** One line for each setting of a master name that is not carried over. @param watches One per Sentinel. */
export function droppedSettings(watches: readonly MonitoredPrimary[]): readonly string[] {
  const options = watches.flatMap(({ quorum, settings, options: more }) => [
    ["quorum", String(quorum)],
    ...Object.entries(settings),
    ...more,
  ]);
  return [...PER_PRIMARY].flatMap(([option, instead]) => {
    const values = new Set(options.filter(([name]) => name === option).map(([, value]) => value));
    return values.size === 0 ? [] : `not carried over: ${option} ${[...values].join(", ")} (${instead})`;
  });
}

/** The same for all other directives of the files, grouped by reason. */
export function droppedDirectives(
  confs: readonly SentinelConf[],
  { names, usesTls }: { readonly names: readonly string[]; readonly usesTls: boolean },
): readonly string[] {
  const byReason = new Map<string, Set<string>>();
  for (const { name, args, place, failure } of confs.flat()) {
    const short = name.replace(/^sentinel /, "");
    const isPerPrimary = CARRIED.test(name) || (short !== name && PER_PRIMARY.has(short));
    if (isPerPrimary ? names.includes(args[0] ?? "") : usesTls && CARRIED_WITH_TLS.test(name)) continue;
    const reason =
      failure !== undefined
        ? `${place}: ${failure}`
        : isPerPrimary
          ? "for a master name that no Sentinel monitors"
          : (OTHERS.find(([pattern]) => pattern.test(name))?.[1] ?? "");
    byReason.set(reason, (byReason.get(reason) ?? new Set<string>()).add(short));
  }
  return [...byReason].map(([reason, all]) => `not carried over: ${[...all].join(", ")} (${reason})`);
}

/** What `SENTINEL REMOVE` cannot erase, and what `sentinels restore` could not put back. */
export function removalWarnings(
  confs: readonly SentinelConf[],
  watches: readonly MonitoredPrimary[],
): readonly string[] {
  const warnings = confs
    .flat()
    .filter(({ name, isIncluded }) => name === "sentinel monitor" && isIncluded === true)
    .map(
      ({ place, args }) =>
        `Sentinel does not rewrite included files. Delete ${place} after the takeover, or a restarted Sentinel monitors ${args[0]} again`,
    );
  for (const name of new Set(watches.map((watch) => watch.name)))
    if (primarySettings(confs.flat(), name).length === 0)
      warnings.push(
        `no --sentinel-conf FILE describes ${name}, so any password, rename-command and reboot period is neither carried over nor saved`,
      );
  const allowsScripts = (conf: SentinelConf): boolean =>
    globalSetting(conf, "sentinel deny-scripts-reconfig")?.toLowerCase() === "no";
  const hasScripts = watches.some(({ options }) =>
    options.some(([name = ""]) => SCRIPT_OPTIONS.includes(name)),
  );
  if (hasScripts && (confs.length === 0 || !confs.every(allowsScripts)))
    warnings.push(
      "restore can set the scripts again only on a Sentinel with deny-scripts-reconfig no. For the others, it prints the lines to add to sentinel.conf",
    );
  return warnings;
}
