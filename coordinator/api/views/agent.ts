import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import type { AgentSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ControlContext } from "../context.js";
import { nodesAtFormerAddresses } from "../status/problems/moved-hosts.js";
import { hostDrainView } from "./host-drain.js";
import { optionalTime } from "../../../common/wire/values.js";

/** Combines each agent's committed record with its live session at this coordinator. */
export function agentViews(context: ControlContext): MessageInitShape<typeof AgentSchema>[] {
  const { replica, fleet } = context;
  const sessions = new Map(fleet.sessions().map((session) => [session.id, session]));
  const nodeCounts = new Map<string, number>();
  for (const node of replica.state.nodes.values()) {
    const agent = fleet.localAgentOf(node);
    if (agent !== null) nodeCounts.set(agent, (nodeCounts.get(agent) ?? 0) + 1);
  }
  const atOldAddress = nodesAtFormerAddresses(context, [...sessions.values()]);
  return [...replica.state.agents.values()].map((agent) => {
    const session = sessions.get(agent.id);
    // A lost agent's last reported overload is stale.
    const overload = agent.state === "lost" ? undefined : session?.selfDoubt;
    return {
      drain: agent.drain && hostDrainView(agent.id, agent.drain, context),
      id: agent.id,
      host: agent.host,
      zone: agent.zone,
      labels: { ...agent.labels },
      version: agent.version,
      state: agent.state,
      since: timestampFromMs(agent.sinceMs),
      nodes: nodeCounts.get(agent.id) ?? 0,
      selfDoubt: overload?.level ?? 0,
      selfDoubtCause: overload?.cause ?? "",
      certificateEnds: optionalTime(session?.isConnected === true ? session.certificate?.notAfterMs : null),
      servesSentinel: session?.isConnected === true && session.servesSentinel === true,
      proxies: [...agent.proxies],
      heartbeatAgeMs: session === undefined ? 0 : context.clock.monotonicMs() - session.lastHeartbeatMs,
      addresses: [...(session?.addresses ?? [])],
      atOldAddress: (atOldAddress.get(agent.id) ?? []).map(({ cluster, addr }) => ({ cluster, addr })),
      waiting: context.declarations.waitingOf(agent.id).map(({ cluster, addr }) => ({ cluster, addr })),
    };
  });
}
