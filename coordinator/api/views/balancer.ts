import type { MessageInitShape } from "@bufbuild/protobuf";

import { floorToSecond } from "../../../common/text/time-format.js";
import { formatAddress } from "../../../common/model/address.js";
import type { BalancerSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { proxyHealthToWire } from "../../../common/wire/proxy-health.js";
import type { ProxySyncStatus } from "../../deliver/sync-status.js";
import type { RolloutRecord } from "../../state/proxies/model.js";
import type { ControlContext } from "../context.js";
import { optionalTime } from "../../../common/wire/values.js";

const ROLLOUT_PHASES = {
  canary: "canary",
  everywhere: "monitoring",
  settled: "complete",
  returned: "rolledBack",
} as const;

/** Every configured load balancer, with the sync status of its proxies. */
export function balancerViews(
  context: ControlContext,
  { withConfig = false } = {},
): MessageInitShape<typeof BalancerSchema>[] {
  const nowMs = context.clock.monotonicMs();
  const statuses = new Map(context.balancers.balancers().map((each) => [each.name, each]));
  return Object.values(context.replica.state.config.value.balancers).map((config) => {
    const status = statuses.get(config.name);
    const rollout = context.replica.state.rollouts.get(config.name);
    return {
      name: config.name,
      type: config.type,
      clusters: [...config.clusters],
      wantedGeneration: status?.wantedGeneration ?? "",
      proxies: (status?.proxies ?? []).map((proxy) => ({
        target: proxy.target,
        wanted: proxy.wantedGeneration,
        acknowledged: acknowledgedGeneration(proxy),
        observed: proxy.observedGeneration,
        state: proxy.state,
        error: proxy.error,
        ageMs: proxy.ageMs,
        method: proxy.method,
        durationMs: proxy.durationMs,
        behindSince: optionalTime(
          proxy.lagMs === 0 ? null : floorToSecond(context.clock.wallMs() - proxy.lagMs),
        ),
        ...(proxy.health === null ? {} : { health: proxyHealthToWire(config.name, proxy.health, nowMs) }),
      })),
      config: withConfig ? (status?.config ?? "") : "",
      warnings: [...(status?.warnings ?? [])],
      deliver: config.deliver,
      admin: config.envoy?.admin == null ? "" : formatAddress({ kind: "tcp", ...config.envoy.admin }),
      rollout: rollout && rolloutView(rollout),
    };
  });
}

function rolloutView({ revision, phase, canary, returned }: RolloutRecord) {
  return {
    revision: BigInt(revision),
    phase: ROLLOUT_PHASES[phase],
    canary,
    rolledBackProxies: Object.keys(returned),
  };
}

/** A file that was written does not count as acknowledged if the proxy is not running or failed to load it. */
function acknowledgedGeneration(status: ProxySyncStatus): string {
  const { state, appliedGeneration, wantedGeneration, observedGeneration } = status;
  const isOnlyWritten = (state === "failed" || state === "drifted") && appliedGeneration === wantedGeneration;
  return isOnlyWritten ? observedGeneration : appliedGeneration;
}
