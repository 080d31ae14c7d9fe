import type { AgentCore } from "../../../agent/module.js";
import { formatAddress } from "../../../common/model/address.js";
import { encodeRefusedWrites } from "../wire/refused-writes.js";
import type { AgentConsulStatus } from "./agent-status.js";
import { RefusedWriteLog } from "./refused-writes.js";
import { refusedWritesWarning } from "./refused-writes-warning.js";
import { serveConsulApi } from "./server.js";
import type { ConsulApiOptions } from "./server.js";

/** The listener of `agent.consul_api`, and what the agent reports about it. */
export function agentConsulApi(
  core: AgentCore,
  options: Pick<ConsulApiOptions, "config" | "catalog" | "noteQuery">,
) {
  const { clock, logger } = core;
  const { id, datacenter } = core.config();
  const refusedWrites = new RefusedWriteLog(clock, logger);
  const hasLeader = (): boolean => core.coordinators.hasLeader;
  return {
    serve: () => serveConsulApi({ ...options, id, datacenter, hasLeader, refusedWrites, clock, logger }),
    heartbeat: () => encodeRefusedWrites(refusedWrites.current, clock.monotonicMs()),
    status: (): AgentConsulStatus => ({
      consulApi: {
        address: formatAddress({ kind: "tcp", ...options.config.listen }),
        services: options.catalog.current?.size ?? null,
        refusedWrites: refusedWrites.current?.count ?? 0,
        warning: refusedWritesWarning(refusedWrites.current, clock.monotonicMs()),
      },
    }),
  };
}
