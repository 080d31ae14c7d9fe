import { isIP } from "node:net";
import { InvalidArgumentError } from "commander";
import type { AgentServerSetup, AgentSetupOption } from "../../../agent/module.js";

const REDIS_PORT = 6379;

export const AGENT_REDIS_SETUP: AgentSetupOption = {
  flags: "--redis <cluster[/[ip:]port]>",
  description: `add the local Redis server to a cluster: sets its password, bind and appendonly, and installs the systemd drop-in (default port: ${REDIS_PORT})`,
  usage: "--redis CLUSTER",
  parse: parseRedis,
};

function parseRedis(text: string, before: unknown): AgentServerSetup {
  const [, cluster, host, digits] = /^([^/\s]+)(?:\/(?:(\S+):)?(\d{1,5}))?$/.exec(text) ?? [];
  const port = Number(digits ?? REDIS_PORT);
  if (before !== undefined)
    throw new InvalidArgumentError("give it once, and repeat the command for each server");
  const ip = host?.replace(/^\[(.*)\]$/, "$1");
  if (cluster === undefined || port < 1 || port > 65_535 || (ip !== undefined && isIP(ip) === 0))
    throw new InvalidArgumentError("expected CLUSTER, CLUSTER/PORT or CLUSTER/IP:PORT, such as cache/6379");
  return {
    cluster,
    ip,
    port,
    plan: async (context) => (await import("./setup-plan.js")).planRedisHost({ cluster, port }, context),
  };
}
