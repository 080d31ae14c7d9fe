import type { AgentCore, AgentHooks } from "../../agent/module.js";
import { nodeKey } from "../../common/model/node.js";
import { PoolServers } from "./pool-servers.js";
import { decodePoolOrders, encodePoolReports } from "./wire.js";

export function agentPoolHooks({ config, clock, logger, coordinators, findNode }: AgentCore): AgentHooks {
  const servers = new PoolServers({
    config,
    clock,
    logger: logger.child("servers"),
    stateDir: config().stateDir,
    isRegistered: (cluster, addr) => findNode(nodeKey({ cluster, addr })) !== null,
    onReportChange: () => coordinators.sessions().forEach((session) => session.sendHeartbeatNow()),
  });
  return {
    start: () => servers.start(),
    stop: () => servers.close(),
    attach: () => ({
      heartbeat: () => {
        const reports = servers.reports();
        return reports === null ? {} : { poolWords: encodePoolReports(reports) };
      },
      receive: (message) => {
        if (message.case === "poolOrders") servers.applyOrders(decodePoolOrders(message.value));
      },
    }),
  };
}
