import { bindService, joinHandlers } from "../../common/grpc/service.js";
import type { BoundService } from "../../common/grpc/service.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { accessMethods } from "./access/methods.js";
import { configHistoryMethods } from "./methods/config/config-history-methods.js";
import { configMethods } from "./methods/config/config-methods.js";
import type { ControlContext, ControlHandlers } from "./context.js";
import { agentMethods } from "./methods/agent-methods.js";
import { balancerMethods } from "./methods/balancer-methods.js";
import { checkMethods } from "./methods/check-methods.js";
import { explainMethod, explainClusterMethod } from "./methods/explain-method.js";
import { nodeMethods } from "./methods/node-methods.js";
import { coordinatorMethods } from "./methods/coordinator-methods.js";
import { eventMethods } from "./methods/event-methods.js";
import { incidentMethods } from "./methods/incident-methods.js";
import { measurementsMethod } from "./methods/measurements-method.js";
import { renderedConfigMethod } from "./methods/rendered-config-method.js";
import { statusMethod } from "./methods/status-method.js";
import { triggerMethods } from "./methods/trigger-methods.js";
import { uptimeMethod } from "./methods/uptime-method.js";
import { withReadBarriers } from "./rpc/read-barrier.js";
import { clusterViews } from "./views/cluster.js";

/** The service behind duckctl and the REST API. Reads see all acknowledged writes, unless `isStale` is set. */
export function controlService(
  context: ControlContext,
  ofModules: readonly (Partial<ControlHandlers> | undefined)[],
): BoundService {
  const { replica } = context;
  const own: Partial<ControlHandlers> = {
    ...nodeMethods(context),
    ...configMethods(context),
    ...configHistoryMethods(context),
    ...coordinatorMethods(context),
    ...accessMethods(context),
    ...agentMethods(context),
    ...balancerMethods(context),
    ...checkMethods(context),
    ...triggerMethods(context),
    ...incidentMethods(context),
    ...eventMethods(context),
    getStatus: statusMethod(context),
    explain: explainMethod(context),
    explainCluster: explainClusterMethod(context),
    getMeasurements: measurementsMethod(context),
    getUptime: uptimeMethod(context),
    getRenderedConfig: renderedConfigMethod(context),
    listClusters: async () => ({ clusters: clusterViews(replica.state, context.clock.wallMs()) }),

    watchLog: async function* ({ follow }, { signal }) {
      const { logTail } = context;
      if (!follow) for (const line of logTail.lines) yield { line };
      else for await (const line of logTail.read(signal)) yield { line };
    },

    saveSnapshot: async function* ({ isStale }) {
      if (!isStale) await replica.readBarrier();
      for await (const chunk of context.takeSnapshot()) yield { chunk };
    },
  };
  const handlers = joinHandlers(ControlService, [own, ...ofModules]);
  return bindService(ControlService, withReadBarriers(replica, handlers), ["client"], ["getStatus"]);
}
