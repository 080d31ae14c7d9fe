import type { AgentStatusText } from "../../../agent/module.js";
import type { AgentStatus } from "../../../agent/status.js";
import { agentWarningText } from "../../../agent/status.js";
import { counted } from "../../../common/text/plural.js";

export type AgentConsulStatus = {
  /** Absent if `consul_api` is off. */
  readonly consulApi?: {
    readonly address: string;
    /** Null until the agent has a catalog. */
    readonly services: number | null;
    readonly refusedWrites: number;
    readonly warning: { readonly message: string; readonly hint: string } | null;
  };
};

export function describeAgentConsulApi({ consulApi }: AgentStatus & AgentConsulStatus): AgentStatusText {
  if (consulApi === undefined) return {};
  const { address, services, warning } = consulApi;
  return {
    summary: [
      `consul api    ${address}, ${services === null ? "no catalog received yet" : counted(services, "service")}`,
      ...(warning === null ? [] : [agentWarningText(warning)]),
    ],
  };
}
