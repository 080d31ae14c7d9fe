import type { MessageInitShape } from "@bufbuild/protobuf";

import { isManagedElsewhere } from "../../agent/appliers/file/disk/file-owner.js";
import { compareText } from "../../common/text/compare-text.js";
import { proxyHealthsFromWire, proxyReportToWire } from "../../common/wire/proxy-health.js";
import type { LocalProxy, LocalProxySchema } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ReportedProxies } from "../decide/loop/vote-receiver.js";
import { LOCAL_TARGET, uniqueProxyName } from "./sync-status.js";
import type { BalancerSyncStatus, DeliveryState, ProxySyncStatus } from "./sync-status.js";

/* With `deliver: local`, each coordinator updates the proxy on its own host and reports its status to the leader. */

/** Encodes the status of this coordinator's local proxies. `boot` is the host's boot ID, and `nowMs` is monotonic. */
export function localProxiesToWire(
  balancers: readonly BalancerSyncStatus[],
  boot: string,
  nowMs: number,
): readonly MessageInitShape<typeof LocalProxySchema>[] {
  return balancers.flatMap(({ name: balancer, proxies }) =>
    proxies
      .filter(({ target }) => target === LOCAL_TARGET)
      .map(({ warnings, health, ...status }) => ({
        ...status,
        balancer,
        boot,
        warnings: [...warnings],
        ...(health === null ? {} : { health: proxyReportToWire(balancer, health, nowMs) }),
      })),
  );
}

/**
 * Adds the local proxies of the other coordinators to the leader's statuses, named `local@ID`. Coordinators on one host
 * (same `boot`) share one proxy, so only the one that owns the file is listed.
 */
export function withProxiesOfPeers(
  balancers: readonly BalancerSyncStatus[],
  self: { readonly id: string; readonly boot: string },
  others: ReadonlyMap<string, ReportedProxies>,
  nowMs: number,
): readonly BalancerSyncStatus[] {
  return balancers.map((balancer) => {
    const remote = [...others].flatMap(([member, report]) =>
      report.proxies
        .filter((proxy) => proxy.balancer === balancer.name)
        .map((proxy) => ({
          boot: proxy.boot,
          line: statusFromWire(proxy, member, balancer, { receivedAtMs: report.atMs, nowMs }),
        })),
    );
    if (remote.length === 0) return balancer;
    const own = balancer.proxies.map((status) => ({
      boot: self.boot,
      line: { ...status, target: uniqueProxyName(status.target, self.id) },
    }));
    const all = [...own, ...remote];
    const hostsWithOwner = new Set(
      all.filter(({ line: status }) => !isManagedElsewhere(status.error)).map(({ boot }) => boot),
    );
    const proxies = all
      .filter(({ boot, line: status }) => !isManagedElsewhere(status.error) || !hostsWithOwner.has(boot))
      .map(({ line: status }) => status)
      .sort((left, right) => compareText(left.target, right.target));
    const warnings = remote.flatMap(({ line: status }) =>
      status.warnings.map((each) => `${status.target}: ${each}`),
    );
    return { ...balancer, proxies, warnings: [...balancer.warnings, ...warnings] };
  });
}

function statusFromWire(
  report: LocalProxy,
  member: string,
  { wantedGeneration }: BalancerSyncStatus,
  { receivedAtMs, nowMs }: { readonly receivedAtMs: number; readonly nowMs: number },
): ProxySyncStatus {
  const { appliedGeneration, observedGeneration, error, warnings, method, durationMs } = report;
  const elapsedMs = nowMs - receivedAtMs;
  const ageMs = report.ageMs + elapsedMs;
  const lagMs = report.lagMs === 0 ? 0 : report.lagMs + elapsedMs;
  // The report is up to a second old, and a newer generation may be wanted by now.
  const isStale = report.state === "converged" && report.wantedGeneration !== wantedGeneration;
  const health =
    report.health === undefined
      ? null
      : proxyHealthsFromWire([report.health], receivedAtMs).get(report.balancer);
  return {
    target: uniqueProxyName(LOCAL_TARGET, member),
    wantedGeneration,
    appliedGeneration,
    observedGeneration,
    error,
    warnings,
    ageMs,
    lagMs,
    method,
    durationMs,
    state: isStale ? "pending" : (report.state as DeliveryState),
    health: health ?? null,
  };
}
