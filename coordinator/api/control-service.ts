import { ClusterduckError } from "../../common/errors.js";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";

import { parseEventType } from "../../common/events/type-filter.js";
import { parseEventPosition } from "../../common/events/position.js";
import type { EventPosition } from "../../common/events/position.js";
import { bindService } from "../../common/grpc/service.js";
import type { BoundService } from "../../common/grpc/service.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { WatchEventsRequest } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { isRemovable } from "../state/agents/agents.js";
import { accessMethods } from "./access/methods.js";
import { checkFailoverMethod } from "./methods/check-failover-method.js";
import { configHistoryMethods } from "./methods/config-history-methods.js";
import { configMethods } from "./methods/config-methods.js";
import type { ControlContext, ControlHandlers } from "./context.js";
import { scopedContext } from "./access/scoped-context.js";
import { isEventVisible } from "./access/event-visibility.js";
import { assertPositionExists, eventsRetainedSinceMs } from "./events/event-cursor.js";
import { eventStream } from "./events/event-stream.js";
import { explainClusterMethod } from "./methods/explain-cluster-method.js";
import { explainMethod } from "./methods/explain-method.js";
import { clusterFilter, selectNodes, requireBalancer, requireCluster, requireTrigger } from "./rpc/lookup.js";
import { nodeMethods } from "./methods/node-methods.js";
import { coordinatorMethods } from "./methods/coordinator-methods.js";
import { agentRemoval, removeAfterSwitchovers } from "./methods/primary-removal.js";
import { requesterOf, oncePerRequest, proposeFor } from "./rpc/propose.js";
import { syncUnlessStale } from "./rpc/read-barrier.js";
import { failoverMethods } from "./methods/failover-methods.js";
import { hostDrainMethods } from "./methods/host-drain-methods.js";
import { incidentMethods } from "./methods/incident-methods.js";
import { listEventsMethod } from "./methods/list-events-method.js";
import { measurementsMethod } from "./methods/measurements-method.js";
import { renderedConfigMethod } from "./methods/rendered-config-method.js";
import { restartMethods } from "./methods/restart-methods.js";
import { reloadProxies } from "./methods/reload-method.js";
import { rollBackMethod } from "./methods/roll-back-method.js";
import { runCheckMethod } from "./methods/run-check-method.js";
import { runTriggerMethod } from "./methods/run-trigger-method.js";
import { statusMethod } from "./methods/status-method.js";
import { uptimeMethod } from "./methods/uptime-method.js";
import { agentViews } from "./views/agent.js";
import { balancerViews } from "./views/balancer.js";
import { checkViews } from "./views/check.js";
import { clusterViews } from "./views/cluster.js";
import { eventView } from "./views/event.js";
import { runView, triggerViews } from "./views/run.js";

const DEFAULT_RUNS_LIMIT = 50;

/** The service behind duckctl and the REST API. Reads see all acknowledged writes, unless `isStale` is set. */
export function controlService(context: ControlContext): BoundService {
  const { replica } = context;
  const handlers: ControlHandlers = {
    ...nodeMethods(context),
    ...configMethods(context),
    ...configHistoryMethods(context),
    ...coordinatorMethods(context),
    ...accessMethods(context),
    getStatus: statusMethod(context),
    explain: explainMethod(context),
    explainCluster: explainClusterMethod(context),
    checkFailover: checkFailoverMethod(context),
    getMeasurements: measurementsMethod(context),
    getUptime: uptimeMethod(context),
    runCheck: runCheckMethod(context),
    runTrigger: runTriggerMethod(context),

    listClusters: async (request) => {
      await syncUnlessStale(replica, request);
      return { clusters: clusterViews(replica.state, context.clock.wallMs()) };
    },

    listChecks: async (request) => {
      await syncUnlessStale(replica, request);
      const nodes = selectNodes(replica.state, request);
      return { checks: nodes.flatMap((node) => checkViews(node, context)) };
    },

    listTriggers: async (request) => {
      await syncUnlessStale(replica, request);
      const matchesCluster = clusterFilter(replica.state, request.cluster);
      const clusters = Object.values(replica.state.config.value.clusters).filter(({ name }) =>
        matchesCluster(name),
      );
      return { triggers: triggerViews(clusters, replica.state) };
    },

    listRuns: async (request, { who }) => {
      await syncUnlessStale(replica, request);
      const matchesCluster = clusterFilter(replica.state, request.cluster);
      if (request.trigger !== "")
        requireTrigger(scopedContext(who, context).replica.state, request.cluster, request.trigger);
      const runs = [...replica.state.runs.values()].filter(
        (run) => matchesCluster(run.cluster) && (request.trigger === "" || run.trigger === request.trigger),
      );
      const newest = runs.reverse().slice(0, request.limit === 0 ? DEFAULT_RUNS_LIMIT : request.limit);
      return { runs: newest.map((run) => runView(run, replica.state)) };
    },

    listAgents: async (request) => {
      await syncUnlessStale(replica, request);
      return { agents: agentViews(context) };
    },

    removeAgent: async (request, call) => {
      const requester = requesterOf(request, call);
      const command = {
        type: "removeAgent",
        agentId: request.id,
        isForGood: true,
        ...(request.isConnectedToo ? { isConnectedToo: true as const } : {}),
      } as const;
      return oncePerRequest(
        replica,
        { ...requester, type: command.type },
        async () => {
          const remove = () => proposeFor(context, requester, command);
          await replica.readBarrier();
          // A removal that the state machine will refuse must not cause a switchover.
          if (!isRemovable(replica.state, command)) return { index: BigInt(await remove()) };
          const removal = agentRemoval(context, request.id);
          return removeAfterSwitchovers(context, removal, { ...request, by: requester.by }, remove);
        },
        ({ index }) => ({ index: BigInt(index) }),
      );
    },

    listBalancers: async (request, { who }) => {
      await syncUnlessStale(replica, request);
      if (request.name !== "") requireBalancer(scopedContext(who, context).replica.state, request.name);
      const balancers = balancerViews(context, { withConfig: request.withConfig });
      return { balancers: balancers.filter((each) => request.name === "" || each.name === request.name) };
    },

    reloadBalancer: async (request, { signal }) => {
      await replica.readBarrier();
      requireBalancer(replica.state, request.name);
      return { proxies: await reloadProxies(context, request, signal) };
    },

    getRenderedConfig: renderedConfigMethod(context),
    rollBackBalancer: rollBackMethod(context),

    ...failoverMethods(context),
    ...hostDrainMethods(context),
    ...restartMethods(context),
    ...incidentMethods(context),
    ...listEventsMethod(context),

    watchEvents: async function* (request, { signal, who }) {
      await syncUnlessStale(replica, request);
      if (request.cluster !== "") requireCluster(replica.state, request.cluster);
      const { cluster } = request;
      const types = request.types.map(parseEventType);
      const sinceMs = request.sinceTime === undefined ? 0 : timestampMs(request.sinceTime);
      const after = startPositionOf(request);
      if (after !== null && !request.isStale) assertPositionExists(replica.state, after);
      const retainedSinceMs = eventsRetainedSinceMs(replica.state);
      if (sinceMs > 0 && sinceMs < retainedSinceMs) yield { keptSince: timestampFromMs(retainedSinceMs) };
      const query = { after, follow: request.follow, filter: { cluster, types, sinceMs } };
      for await (const event of eventStream(replica, query, signal))
        if (isEventVisible(who, event, replica.state)) yield { event: eventView(event, replica.state) };
    },

    watchLog: async function* ({ follow }, { signal }) {
      const { logTail } = context;
      if (!follow) for (const line of logTail.lines) yield { line };
      else for await (const line of logTail.read(signal)) yield { line };
    },

    saveSnapshot: async function* (request) {
      await syncUnlessStale(replica, request);
      for await (const chunk of context.takeSnapshot()) yield { chunk };
    },
  };
  return bindService(ControlService, handlers, ["client"], ["getStatus"]);
}

/** The position after which to stream. Null means all retained events. @throws ClusterduckError INVALID_ARGUMENT */
function startPositionOf({ sinceId, sinceIndex }: WatchEventsRequest): EventPosition | null {
  if (sinceId === "") return sinceIndex === 0n ? null : { index: Number(sinceIndex), ordinal: Infinity };
  const position = parseEventPosition(sinceId);
  if (position !== null) return position;
  const message = `Invalid since_id ${JSON.stringify(sinceId)}: expected an event ID such as 4711.0`;
  throw new ClusterduckError("INVALID_ARGUMENT", message);
}
