import type { RespValue } from "./resp-value.js";
import type { SentinelClient } from "./client-commands.js";
import { clientEndpoint, instanceName, isDownForClients } from "./known-clusters.js";
import type { Instance, SentinelEvent, MasterGroup } from "./known-clusters.js";
import type { SentinelTier } from "./records.js";

export type Announcement = { readonly channel: string; readonly text: string };

/** The messages for an event, in Sentinel's order. Some clients act on `+switch-master`, others on `+slave`. */
export function announcementsOf(
  event: SentinelEvent,
  { quorum }: Pick<SentinelTier, "quorum">,
): readonly Announcement[] {
  if (event.kind === "switched") {
    const { from, to } = event;
    return [
      {
        channel: "+switch-master",
        text: `${to.name} ${addressOf(from.primary, from)} ${addressOf(to.primary, to)}`,
      },
      ...to.replicas.flatMap((replica) => introduce(replica, to)),
    ];
  }
  const { kind, instance, cluster } = event;
  if (kind === "joined") return introduce(instance, cluster);
  const text = describe(instance, cluster);
  const sdown = { channel: kind === "down" ? "+sdown" : "-sdown", text };
  if (instance !== cluster.primary || event.isLocal === true) return [sdown];
  return [
    sdown,
    kind === "down"
      ? { channel: "+odown", text: `${text} #quorum ${quorum}/${quorum}` }
      : { channel: "-odown", text },
  ];
}

/** A subscriber takes a new replica to be up unless `+sdown` follows. */
function introduce(replica: Instance, cluster: MasterGroup): readonly Announcement[] {
  const text = describe(replica, cluster);
  return (isDownForClients(replica) ? ["+slave", "+sdown"] : ["+slave"]).map((channel) => ({
    channel,
    text,
  }));
}

/** The Pub/Sub messages for one client: one for the channel, and one for each matching pattern. */
export function messagesFor(client: SentinelClient, { channel, text }: Announcement): readonly RespValue[] {
  const direct: readonly RespValue[] = client.channels.has(channel)
    ? [{ push: ["message", channel, text] }]
    : [];
  const matching = [...client.patterns].filter(([, channels]) => channels.has(channel));
  return [
    ...direct,
    ...matching.map(([pattern]): RespValue => ({ push: ["pmessage", pattern, channel, text] })),
  ];
}

function describe(instance: Instance, cluster: MasterGroup): string {
  const primary = `${cluster.name} ${addressOf(cluster.primary, cluster)}`;
  if (instance === cluster.primary) return `master ${primary}`;
  return `slave ${instanceName(clientEndpoint(instance, cluster))} ${addressOf(instance, cluster)} @ ${primary}`;
}

function addressOf(instance: Instance, cluster: MasterGroup): string {
  const { host, port } = clientEndpoint(instance, cluster);
  return `${host} ${port}`;
}
