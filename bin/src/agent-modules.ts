import type { AgentModule } from "../../agent/module.js";
import { agentDiscoveryModule } from "../../modules/discovery/agent-module.js";
import { agentContainersModule } from "../../modules/containers/agent-module.js";
import { agentPoolsModule } from "../../modules/pools/agent-module.js";
import { agentRedisModule } from "../../modules/redis/agent-module.js";

/** Listeners open in this order. Redis is last, because its /livez must not respond before fencing has started. */
export const AGENT_MODULES: readonly AgentModule[] = [
  agentDiscoveryModule,
  agentContainersModule,
  agentPoolsModule,
  agentRedisModule,
];
