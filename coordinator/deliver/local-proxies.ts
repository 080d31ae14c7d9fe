import type { MessageInitShape } from "@bufbuild/protobuf";

import { isManagedElsewhere } from "../../appliers/file/file-owner.js";
import { proxyHealthsFromWire, proxyHealthToWire } from "../../common/wire/proxy-health.js";
import type { LocalProxy, LocalProxySchema } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ToldProxies } from "../decide/loop/vote-receiver.js";
import { LOCAL_TARGET, rolloutName } from "./ledger.js";
import type { BalancerLine, DeliveryState, LedgerLine } from "./ledger.js";

/*
 * With `deliver: local` every coordinator writes the file of the proxy beside it, and nobody else knows what became of
 * that: so each tells the leader.
 */

/** What a coordinator tells of the proxies beside it. `nowMs`: monotonic milliseconds. */
export function localProxiesToWire(
  ledger: readonly BalancerLine[],
  boot: string,
  nowMs: number,
): readonly MessageInitShape<typeof LocalProxySchema>[] {
  return ledger.flatMap(({ name: balancer, proxies }) =>
    proxies
      .filter(({ target }) => target === LOCAL_TARGET)
      .map(({ warnings, health, ...line }) => ({
        ...line,
        balancer,
        boot,
        warnings: [...warnings],
        ...(health === null ? {} : { health: proxyHealthToWire(balancer, health, nowMs) }),
      })),
  );
}

/**
 * The leader's ledger with the proxies beside the others. Those of one balancer then bear their coordinators' names.
 * Of several coordinators on one host one has the file, and the others would take over: there is one proxy all the same.
 */
export function withProxiesElsewhere(
  ledger: readonly BalancerLine[],
  self: { readonly id: string; readonly boot: string },
  others: ReadonlyMap<string, ToldProxies>,
  nowMs: number,
): readonly BalancerLine[] {
  return ledger.map((balancer) => {
    const elsewhere = [...others].flatMap(([member, told]) =>
      told.proxies
        .filter((proxy) => proxy.balancer === balancer.name)
        .map((proxy) => ({
          boot: proxy.boot,
          line: lineOf(proxy, {
            target: rolloutName(LOCAL_TARGET, member),
            wantedGeneration: balancer.wantedGeneration,
            toldAtMs: told.atMs,
            nowMs,
          }),
        })),
    );
    if (elsewhere.length === 0) return balancer;
    const own = balancer.proxies.map((line) => ({
      boot: self.boot,
      line: { ...line, target: rolloutName(line.target, self.id) },
    }));
    const all = [...own, ...elsewhere];
    const managed = new Set(
      all.filter(({ line }) => !isManagedElsewhere(line.error)).map(({ boot }) => boot),
    );
    const proxies = all
      .filter(({ boot, line }) => !isManagedElsewhere(line.error) || !managed.has(boot))
      .map(({ line }) => line)
      .sort((left, right) => (left.target < right.target ? -1 : 1));
    const warnings = elsewhere.flatMap(({ line }) => line.warnings.map((each) => `${line.target}: ${each}`));
    return { ...balancer, proxies, warnings: [...balancer.warnings, ...warnings] };
  });
}

function lineOf(
  told: LocalProxy,
  {
    target,
    wantedGeneration,
    toldAtMs,
    nowMs,
  }: {
    readonly target: string;
    readonly wantedGeneration: string;
    readonly toldAtMs: number;
    readonly nowMs: number;
  },
): LedgerLine {
  const { appliedGeneration, observedGeneration, error, warnings, method, durationMs } = told;
  const sinceMs = nowMs - toldAtMs;
  const ageMs = told.ageMs + sinceMs;
  const lagMs = told.lagMs === 0 ? 0 : told.lagMs + sinceMs;
  // It was told up to a second ago, and something newer may be wanted since.
  const isOld = told.state === "converged" && told.wantedGeneration !== wantedGeneration;
  const health =
    told.health === undefined ? null : proxyHealthsFromWire([told.health], toldAtMs).get(told.balancer);
  return {
    target,
    wantedGeneration,
    appliedGeneration,
    observedGeneration,
    error,
    warnings,
    ageMs,
    lagMs,
    method,
    durationMs,
    state: isOld ? "pending" : (told.state as DeliveryState),
    health: health ?? null,
  };
}
