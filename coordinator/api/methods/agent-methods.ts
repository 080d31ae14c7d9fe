import { ClusterduckError } from "../../../common/errors.js";
import { DEFAULT_DRAIN_TIMEOUT_MS } from "../../../common/model/restart.js";
import { isRemovable } from "../../state/agents/agents.js";
import { drainRefusalText, planDrain } from "../../state/agents/host-drains.js";
import type { AgentRecord } from "../../state/model.js";
import { declaredNodes, quoteList } from "../../state/state.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireFeature, requesterOf, oncePerRequest, proposeFor } from "../rpc/propose.js";
import { readExpiry, readReason, readDrainTimeout } from "../rpc/arguments.js";
import { removeAfterSwitchovers } from "../rpc/removal.js";
import { agentViews } from "../views/agent.js";
import { drainWarnings } from "../views/drain-status.js";
import { drainedNodeView } from "../views/host-drain.js";

type AgentMethods = ControlHandlers<"listAgents" | "removeAgent" | "drainAgent" | "undrainAgent">;

/** The control methods that list and remove agents, and drain all nodes on an agent's host for maintenance. */
export function agentMethods(context: ControlContext): AgentMethods {
  const { replica, clock } = context;
  return {
    listAgents: async () => ({ agents: agentViews(context) }),

    removeAgent: async (request, call) => {
      const requester = requesterOf(request, call);
      const command = {
        type: "removeAgent",
        agentId: request.id,
        isForGood: true,
        ...(request.isConnectedToo ? { isConnectedToo: true as const } : {}),
      } as const;
      return oncePerRequest(replica, requester, command.type, {
        execute: async () => {
          const remove = () => proposeFor(context, requester, command);
          await replica.readBarrier();
          // A removal that the state machine will refuse must not cause a switchover.
          if (!isRemovable(replica.state, command)) return { index: BigInt(await remove()) };
          const removal = { ...request, target: { agentId: request.id }, by: requester.by };
          const nodes = declaredNodes(replica.state, request.id).map(({ cluster, addr }) => ({
            cluster,
            addr,
          }));
          return {
            ...(await removeAfterSwitchovers(context, removal, remove)),
            nodes,
          };
        },
        replay: ({ index }) => ({ index: BigInt(index) }),
      });
    },

    drainAgent: async (request, call) => {
      const requester = requesterOf(request, call);
      const reason = readReason(request);
      const untilMs = readExpiry(request, clock.wallMs());
      const drainTimeoutMs = readDrainTimeout(request);
      const hasOwnTimeout = drainTimeoutMs !== DEFAULT_DRAIN_TIMEOUT_MS;
      await replica.readBarrier();
      return oncePerRequest(replica, requester, "drainAgent", {
        execute: async () => {
          await requireFeature(context, "hostDrains", "host drains");
          if (hasOwnTimeout) await requireFeature(context, "drainTimeouts", "drain timeouts for hosts");
          const { id: agentId } = requireAgent(context, request.id);
          const nodes = nodesOnHost(context, agentId);
          const { drained, primaries, kept, losses } = planDrain(replica.state, agentId, nodes);
          const clusters = new Set([...drained, ...primaries].map(({ cluster }) => cluster));
          const plan = {
            id: agentId,
            warnings: [
              ...new Set([...clusters].flatMap((cluster) => drainWarnings(cluster, drainTimeoutMs, context))),
            ],
            nodes: [
              ...primaries.map((node) => drainedNodeView(node, "leads")),
              ...drained.map((node) => drainedNodeView(node, "draining")),
              ...kept.map((node) =>
                drainedNodeView(node, "kept", `already has an override (${node.overlay?.kind})`),
              ),
            ],
          };
          if (request.isDryRun) return { ...plan, losses: [...losses], index: BigInt(replica.state.index) };
          const { isForced } = request;
          if (losses.length > 0 && !isForced)
            throw new ClusterduckError("CONFLICT", drainRefusalText(agentId, losses), {
              hint: `Add nodes on other hosts first, or drain anyway and accept the outage: duckctl agents drain ${agentId} --force`,
            });
          const command = {
            type: "drainAgent",
            agentId,
            nodes,
            reason,
            untilMs,
            isForced,
            ...(hasOwnTimeout && { drainTimeoutMs }),
          } as const;
          return { ...plan, losses: [], index: BigInt(await proposeFor(context, requester, command)) };
        },
        replay: ({ index }) => ({ id: requireAgent(context, request.id).id, index: BigInt(index) }),
      });
    },

    undrainAgent: async (request, call) => {
      const requester = requesterOf(request, call);
      await replica.readBarrier();
      return oncePerRequest(replica, requester, "undrainAgent", {
        execute: async () => {
          const { id: agentId } = requireAgent(context, request.id);
          const nodes = [...replica.state.nodes.values()]
            .filter(({ overlay }) => overlay?.host === agentId)
            .map(({ cluster, addr }) => ({ cluster, addr }));
          const index = await proposeFor(context, requester, { type: "undrainAgent", agentId });
          return { id: agentId, nodes, index: BigInt(index) };
        },
        replay: ({ index }) => ({
          id: requireAgent(context, request.id).id,
          nodes: [],
          index: BigInt(index),
        }),
      });
    },
  };
}

/** Finds an agent by ID, or by host if that is unambiguous. @throws ClusterduckError NOT_FOUND, INVALID_ARGUMENT */
function requireAgent({ replica }: ControlContext, name: string): AgentRecord {
  const { agents } = replica.state;
  const [agent, ...more] = agents.has(name)
    ? [agents.get(name)]
    : [...agents.values()].filter(({ host }) => host === name);
  if (agent === undefined)
    throw new ClusterduckError(
      "NOT_FOUND",
      `No agent has the ID or host ${JSON.stringify(name)}; known agents: ${quoteList([...agents.keys()].sort())}`,
      { hint: "duckctl agents list" },
    );
  if (more.length === 0) return agent;
  const ids = [agent, ...more].flatMap((each) => each?.id ?? []);
  throw new ClusterduckError("INVALID_ARGUMENT", `Several agents run on ${name}: ${quoteList(ids)}`, {
    hint: "Run the command once for each agent ID",
  });
}

/** @throws ClusterduckError UNREACHABLE if the agent has no session here, so its local nodes are unknown. */
function nodesOnHost({ replica, fleet }: ControlContext, agentId: string) {
  if (!fleet.sessions().some(({ id }) => id === agentId))
    throw new ClusterduckError(
      "UNREACHABLE",
      `Cannot drain agent "${agentId}": it has not connected to the current leader, so the nodes on its host are not known`,
      { hint: "Try again in a moment, or drain its nodes one by one: duckctl nodes drain" },
    );
  return [...replica.state.nodes.values()]
    .filter((node) => node.declaredBy === agentId || fleet.localAgentOf(node) === agentId)
    .map(({ cluster, addr }) => ({ cluster, addr }));
}
