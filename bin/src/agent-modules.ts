import type { AgentModule } from "../../agent/module.js";
import { agentDiscoveryModule } from "../../modules/discovery/agent-module.js";
import { agentContainersModule } from "../../modules/containers/agent-module.js";
import { agentPoolsModule } from "../../modules/pools/agent-module.js";

export const AGENT_MODULES: readonly AgentModule[] = [
  agentDiscoveryModule,
  agentContainersModule,
  agentPoolsModule,
];
