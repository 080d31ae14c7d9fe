/** Plans the move of Redis clusters from Sentinel to the coordinators, and reports it before anything changes. */
import type { CliSession } from "../client/session.js";
import { droppedDirectives, droppedSettings, removalWarnings, unreportedOptions } from "./carry-over.js";
import { reportEndpoints } from "./client-endpoints.js";
import { policyIn, timeoutsFor, withClusters, withFailover } from "./clusters-yaml.js";
import { discoverClusters, listWatches } from "./discover.js";
import type { DiscoveredCluster, SentinelWatch } from "./discover.js";
import { connectAll } from "./find-sentinels.js";
import { authOptions, loginToSave, sentinelLogins } from "./logins.js";
import { newLoginHint } from "./monitoring.js";
import type { MonitoredPrimary, SavedSettings } from "./saved-settings.js";
import { globalSetting, primarySettings } from "./sentinel-conf.js";
import type { SentinelConf } from "./sentinel-conf.js";
import { toMonitored } from "./sentinel-connection.js";
import type { SentinelLink } from "./sentinel-connection.js";
import { forcibleGate, warnOf } from "./steps.js";
import { NOT_ADOPTED, startObserving, takeOver } from "./take-over.js";
import type { Takeover } from "./take-over.js";
import type { TlsPlan } from "./tls.js";

export type AdoptOptions = {
  readonly addresses: readonly string[];
  readonly confs: readonly SentinelConf[];
  readonly tls: TlsPlan;
  /** Where the Sentinels' settings are saved for `sentinels restore`. */
  readonly file: string;
  readonly isDryRun: boolean;
  /** Add the clusters with `failover: observe`, and leave the Sentinels in charge. */
  readonly isObserving: boolean;
  /** False if no client asks a Sentinel, or if agents will take the Sentinels' ports. */
  readonly needsEndpoint: boolean;
  /** Continue even if a verification fails. */
  readonly isForced: boolean;
};

/** Takes over the clusters. On failure, undoes its changes or prints what remains. @throws ClusterduckError */
export async function adopt(session: CliSession, options: AdoptOptions): Promise<void> {
  const { control, call, io } = session;
  const { addresses, confs, tls, file, isDryRun, isObserving } = options;
  const isReadOnly = isDryRun || isObserving;
  const { sentinels, leftOut } = await connectAll(
    addresses,
    { logins: sentinelLogins(confs), isReadOnly },
    tls,
  );
  try {
    const plan = await planTakeover(session, sentinels, options);
    const { clusters, names, status, staged, config } = plan;
    printPlan(session, plan, options);
    warnOf(session, leftOut);
    const noEndpoint = options.needsEndpoint ? reportEndpoints(session, status, names, sentinels) : [];
    // A configured cluster has its own login, but restore needs the one that SENTINEL REMOVE erases.
    const denials = clusters.flatMap(({ name, denial, isNew }) =>
      denial === undefined || (isObserving && !isNew) ? [] : { message: denial, hint: newLoginHint(name) },
    );
    // An invalid final configuration is refused before anything changes.
    const yaml = isObserving ? staged : withFailover(staged, names, "auto");
    await control.applyConfig({ yaml, isDryRun: true, ifRevision: config.revision }, call);
    const gate = forcibleGate(session, NOT_ADOPTED, options.isForced);
    if (isDryRun) {
      warnOf(session, [...denials, ...noEndpoint]);
      io.err("Nothing was done (--dry-run)\n");
    } else if (isObserving) {
      warnOf(session, noEndpoint);
      gate(denials);
      await startObserving(session, plan);
      io.err(
        "The coordinators now observe, and the Sentinels still handle failover. To take over, run this command without --observe\n",
      );
    } else {
      gate([...denials, ...noEndpoint]);
      await takeOver(session, plan, file, gate);
      io.err(`The coordinators now handle failover. To undo this, run: duckctl sentinels restore ${file}\n`);
    }
  } finally {
    for (const sentinel of sentinels) sentinel.close();
  }
}

async function planTakeover(
  { control, call }: CliSession,
  sentinels: readonly SentinelLink[],
  { confs, tls, isObserving }: AdoptOptions,
): Promise<Takeover> {
  const watches = await listWatches(sentinels);
  const config = await control.getConfig({}, call);
  const status = await control.getStatus({}, call);
  const { nodes } = await control.listNodes({}, call);
  const clusters = await discoverClusters(watches, {
    confs,
    tls: tls.toRedis,
    clusters: status.clusters,
    nodes,
  });
  const names = clusters.map(({ name }) => name);
  const saved: SavedSettings = {
    version: 1,
    logins: {
      sentinel: sentinels[0]?.login ?? {},
      redis: Object.fromEntries(names.map((name) => [name, authOptions(loginToSave(confs, name))])),
    },
    redisTls: tls.toRedis,
    observed: names.filter((name) =>
      status.clusters.some((each) => each.name === name && each.failover === "observe"),
    ),
    sentinels: sentinels.map((link) => ({
      address: link.address,
      tls: link.tls,
      login: link.login,
      watches: watches.filter(({ sentinel }) => sentinel === link).map((watch) => toSaved(watch, confs)),
    })),
  };
  // With `observe`, the checklist would not probe the commands that a failover needs.
  const staged = withFailover(withClusters(config.yaml, clusters), names, isObserving ? "observe" : "off");
  return { sentinels, watches, saved, clusters, names, status, config, staged };
}

/** Takes what the Sentinel does not report from its own file, or else from the first file with this master name. */
function toSaved({ sentinel, primary }: SentinelWatch, confs: readonly SentinelConf[]): MonitoredPrimary {
  const relevant = confs.filter((conf) => primarySettings(conf, primary.name).length > 0);
  const conf = relevant.find((each) => globalSetting(each, "sentinel myid") === sentinel.id) ?? relevant[0];
  const reported = toMonitored(primary);
  return { ...reported, options: [...reported.options, ...unreportedOptions(conf ?? [], primary.name)] };
}

function printPlan(
  { io }: CliSession,
  { saved, clusters, names, staged, status }: Takeover,
  { confs, tls }: AdoptOptions,
): void {
  const watches = saved.sentinels.flatMap((each) => each.watches);
  const section = (title: string, lines: readonly string[]): void =>
    io.out(`${[title, ...lines].join("\n  ")}\n`);
  for (const cluster of clusters)
    section(`cluster ${cluster.name} with nodes ${cluster.nodes.join(", ")}`, [
      ...describeCluster(cluster, staged),
      ...droppedSettings(watches.filter(({ name }) => name === cluster.name)),
    ]);
  section(
    `monitored by Sentinel at ${saved.sentinels.map(({ address }) => address).join(", ")}`,
    droppedDirectives(confs, { names, usesTls: tls.toRedis !== false }),
  );
  for (const warning of removalWarnings(confs, watches)) io.err(`warning: ${warning}\n`);
  for (const { name, failover } of status.clusters)
    if (failover === "auto" && names.includes(name))
      io.err(
        `warning: ${name} has failover: auto already, so both clusterduck and Sentinel would fail over. That ends only when adopt succeeds, with or without --observe\n`,
      );
}

function describeCluster(cluster: DiscoveredCluster, yaml: string): readonly string[] {
  const { name, nodes, duplicates, down, downAfterMs, login, tls, isNew } = cluster;
  const policy = policyIn(yaml, name);
  const timeouts = Object.entries(timeoutsFor(downAfterMs)).map(([key, value]) =>
    policy[key] === value ? `${key} ${value}` : `${key} ${String(policy[key])} (already configured)`,
  );
  const access = [...Object.keys(authOptions(login)), ...(tls === false ? [] : ["TLS"])].join(", ");
  const carried = isNew
    ? `carried over to the health check: ${access}`
    : `not carried over: ${access} (the configured health checks stay)`;
  return [
    ...[...duplicates].map(([addr, kept]) => `${addr} is left out: it is the same Redis server as ${kept}`),
    ...down.map((addr) =>
      nodes.includes(addr)
        ? `${addr} is down: if it will not return, delete it afterwards with duckctl config edit`
        : `${addr} is left out: it is down, and not in the configured cluster`,
    ),
    `down-after-milliseconds ${downAfterMs} becomes failover_policy: ${timeouts.join(", ")}`,
    ...(access === "" ? [] : [carried]),
  ];
}
