import type { AgentModule } from "../../agent/module.js";
import { agentDiscoveryModule } from "../../modules/discovery/agent-module.js";

export const AGENT_MODULES: readonly AgentModule[] = [agentDiscoveryModule];
