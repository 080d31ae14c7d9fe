import type { ControlContext } from "../context.js";

export type ReadinessCheck = { readonly name: string; readonly isOk: boolean; readonly detail: string };

/** The checks behind `/readyz`. Proxies are unaffected by a failure: they keep their last configuration. */
export function readinessOf(context: ControlContext): readonly ReadinessCheck[] {
  const { log, replica, tier, memberReadiness = null } = context;
  const { leaderId, term } = log.leadership();
  const { commitIndex } = log.status();
  const problem = memberReadiness?.problem() ?? null;
  return [
    {
      name: "leader",
      isOk: leaderId !== null,
      detail: leaderId === null ? tier.noLeaderReport().message : `${leaderId} in term ${term}`,
    },
    {
      name: "log",
      isOk: replica.state.index >= commitIndex,
      detail: `applied ${replica.state.index} of ${commitIndex}`,
    },
    {
      name: "config",
      isOk: replica.state.config.revision > 0,
      detail: replica.state.config.revision > 0 ? `revision ${replica.state.config.revision}` : "none yet",
    },
    ...(memberReadiness === null
      ? []
      : [{ name: "member", isOk: problem === null, detail: problem ?? "voter" }]),
  ];
}
