import type { EventType } from "../../common/events/catalogue.js";
import type { AppliedEntry } from "../log/replica/replica.js";

const RENDERED: ReadonlySet<EventType> = new Set([
  "state",
  "nodes",
  "active",
  "overlay",
  "panic",
  "failover",
]);

/** Clusters whose rendering an applied entry may have changed. */
export function clustersTouched(applied: AppliedEntry): ReadonlySet<string> | "all" {
  const { command, events } = applied;
  const clusters = new Set<string>();
  switch (command?.type) {
    case undefined:
      break;
    case "applyConfig":
    case "moveRollout":
    case "raiseFeatureLevel":
      return "all";
    case "cut":
      for (const { node } of command.transitions) clusters.add(node.cluster);
      break;
    case "addNode":
    case "removeNode":
    case "setOverlay":
      clusters.add(command.node.cluster);
      break;
    case "rotate":
      for (const cluster of command.clusters) clusters.add(cluster);
      break;
    case "declareNodes":
      // Of those that left there are events.
      for (const { cluster } of command.nodes) clusters.add(cluster);
      break;
    case "removeAgent":
      return "all";
    case "initialise":
    case "agentFound":
    case "agentLost":
    case "startRun":
    case "finishRun":
    case "runTrigger":
    case "recordDelivery":
    case "beginFailover":
    case "endFailover":
    case "noteFailover":
    case "acknowledgeIncident":
    case "startServer":
    case "noteServer":
    case "missServer":
    case "stopServer":
    case "endServer":
    case "setMember":
    case "removeMember":
    case "setJoinSecret":
    case "addJoinToken":
    case "revokeJoinToken":
    case "certifyAgent":
    case "closeRequest":
    case "noteLeader":
    case "noteOutage":
    case "noteCondition":
    case "addAccessToken":
    case "revokeAccess":
    case "noteAccess":
    // Their events name the nodes.
    case "drainAgent":
    case "noteHandOver":
    case "undrainAgent":
      break;
  }
  // Overlays also end by time, at whatever entry comes next.
  for (const event of events) {
    if (event.type === "config") return "all";
    if (RENDERED.has(event.type)) clusters.add(event.cluster);
  }
  return clusters;
}
