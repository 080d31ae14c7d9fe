/** The short lines that the demo prints after its greeting, one for each thing that happens. */
import { createGrpcClient } from "../../../common/grpc/client.js";
import { formatOutage } from "../../../common/text/duration.js";
import { oneLine, sanitize } from "../../../common/text/sanitize.js";
import { truncate } from "../../../common/text/truncate.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Event } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { DemoState } from "./readiness.js";

type DemoEvent = Pick<Event, "type" | "cluster" | "addr" | "message" | "data">;

const COLUMNS_MAX = 100;
const INCIDENT_PHASES: Readonly<Record<string, string>> = {
  opened: "was opened; see duckctl incidents show",
  worse: "has worsened",
  acknowledged: "was acknowledged",
  over: "is resolved",
};

/** Yields a line for each event after the start. @throws when the coordinator stops or `signal` aborts. */
export async function* followEventLines(
  address: string,
  start: DemoState,
  signal: AbortSignal,
): AsyncGenerator<string> {
  const client = createGrpcClient(ControlService, address);
  const request = { sinceIndex: BigInt(start.index), follow: true };
  let startGeneration = start.proxy?.isInSync === true ? start.proxy.generation : null;
  try {
    for await (const { event } of client.call.watchEvents(request, { signal })) {
      if (event === undefined) continue;
      if (event.type.startsWith("delivery.")) {
        // A delivery is committed after the proxy has confirmed it, so the first one may follow the greeting.
        if (event.type === "delivery.converged" && event.data?.["appliedGeneration"] === startGeneration)
          continue;
        startGeneration = null;
      }
      const line = eventLine(event, new Date());
      if (line !== null) yield line;
    }
  } finally {
    client.close();
  }
}

/** Null for an event that only repeats another. `duckctl events` has all of them, at full length. */
export function eventLine(event: DemoEvent, at: Date): string | null {
  const text = eventText(event);
  if (text === null) return null;
  const line = sanitize(oneLine(`${at.toTimeString().slice(0, 8)}  ${text}`), { hasColours: false });
  return `${truncate(line, COLUMNS_MAX)}\n`;
}

function eventText({ type, cluster, addr, message, data = {} }: DemoEvent): string | null {
  const field = (name: string): string => (typeof data[name] === "string" ? data[name] : "");
  const prefix = cluster === "" || message.startsWith(`${cluster}:`) ? "" : `${cluster}: `;
  const node = `${cluster}: ${addr}`;
  switch (type) {
    case "active":
    case "failover.started":
      return null;
    case "state":
      if (field("from") === field("to")) return null;
      if (field("to") !== "healthy") return `${node} is ${field("to")}: ${field("cause")}`;
      return `${node} is healthy${field("role") === "" ? "" : `, as a ${field("role")}`}`;
    case "requests":
      if (field("phase") === "down") return null;
      return addr === "" ? prefix + message : `${node}: ${message}`;
    case "overlay":
      return `${node}: ${message}`;
    case "failover": {
      const { isDone, pauseMs } = data;
      if (isDone === false) return `${node} did not become the primary: ${field("note")}`;
      if (isDone !== true)
        return `${cluster}: the former primary's data differed; see duckctl failovers show ${field("id")}`;
      const outage = typeof pauseMs === "number" ? `; writes paused for ${formatOutage(pauseMs)}` : "";
      return `${node} is now the primary${outage}`;
    }
    case "fence.started":
      return `${node} is fenced, and accepts no writes`;
    case "delivery.converged":
      return `${field("balancer")}: the load balancer is updated`;
    case "delivery.failed":
      return `${field("balancer")}: update failed: ${field("error")}`;
    case "incident":
      return `${cluster}: incident ${field("id")} ${INCIDENT_PHASES[field("phase")] ?? "is still open"}`;
    default:
      return prefix + message;
  }
}
