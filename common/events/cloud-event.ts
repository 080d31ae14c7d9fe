import { formatEventPosition, type EventPosition } from "./position.js";

/** An event as it is sent to other programs. Source: CloudEvents 1.0, https://github.com/cloudevents/spec */
export type CloudEvent = {
  readonly specversion: "1.0";
  /** `INDEX.ORDINAL` (see `EventPosition`). It never changes and is the same on every coordinator. */
  readonly id: string;
  readonly source: string;
  readonly type: string;
  readonly subject?: string;
  readonly time: string;
  readonly datacontenttype: "application/json";
  readonly data: {
    readonly message: string;
    readonly cluster?: string;
    readonly addr?: string;
    readonly [field: string]: unknown;
  };
};

/** What a stored event and its CloudEvent have in common. */
export type EventContent = EventPosition & {
  readonly type: string;
  readonly atMs: number;
  /** `cluster` and `addr` are empty if the event is not about a cluster or node. */
  readonly cluster: string;
  readonly addr: string;
  readonly message: string;
  readonly data: Readonly<Record<string, unknown>>;
};

/** `clusterId` is the ID of the installation (the coordinator tier), not of a cluster of nodes. */
export function toCloudEvent(event: EventContent & { readonly clusterId: string }): CloudEvent {
  const { clusterId, type, atMs, cluster, addr, message, data } = event;
  const subject = eventSubjectOf(event);
  return {
    specversion: "1.0",
    id: formatEventPosition(event),
    source: clusterId === "" ? SOURCE : `${SOURCE}/${clusterId}`,
    type,
    ...(subject === "" ? {} : { subject }),
    time: new Date(atMs).toISOString(),
    datacontenttype: "application/json",
    data: {
      ...data,
      message,
      ...(cluster === "" ? {} : { cluster }),
      ...(addr === "" ? {} : { addr }),
    },
  };
}

const SOURCE = "/clusterduck";

/** The node, cluster, agent, load balancer or coordinator that an event is about. Empty if there is none. */
export function eventSubjectOf(event: Pick<EventContent, "cluster" | "addr" | "data">): string {
  const { cluster, addr, data } = event;
  if (addr !== "") return `${cluster}/${addr}`;
  if (cluster !== "") return cluster;
  const named = data["agent"] ?? data["balancer"] ?? data["coordinator"];
  return typeof named === "string" ? named : "";
}
