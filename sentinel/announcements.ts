import type { Answer } from "./answer.js";
import type { Client } from "./commands.js";
import { endpointOf, nameOf } from "./known-clusters.js";
import type { Instance, News, Watched } from "./known-clusters.js";
import type { Tier } from "./records.js";

export type Announcement = { readonly channel: string; readonly text: string };

/** Sentinel's events in its order. Some clients act on `+switch-master`, others only on the `+slave` after it. */
export function announcementsOf(news: News, { quorum }: Pick<Tier, "quorum">): readonly Announcement[] {
  if (news.kind === "switched") {
    const { from, to } = news;
    return [
      {
        channel: "+switch-master",
        text: `${to.name} ${addressOf(from.primary, from)} ${addressOf(to.primary, to)}`,
      },
      ...to.replicas.map((replica) => ({ channel: "+slave", text: describe(replica, to) })),
    ];
  }
  const { kind, instance, of } = news;
  const text = describe(instance, of);
  if (kind === "joined") return [{ channel: "+slave", text }];
  const subjective = { channel: kind === "down" ? "+sdown" : "-sdown", text };
  if (instance !== of.primary) return [subjective];
  return [
    subjective,
    kind === "down"
      ? { channel: "+odown", text: `${text} #quorum ${quorum}/${quorum}` }
      : { channel: "-odown", text },
  ];
}

/** What a subscriber gets: once for its channel, and once for each pattern. */
export function messagesFor(client: Client, { channel, text }: Announcement): readonly Answer[] {
  const direct: readonly Answer[] = client.channels.has(channel)
    ? [{ push: ["message", channel, text] }]
    : [];
  const matching = [...client.patterns].filter(([, channels]) => channels.has(channel));
  return [
    ...direct,
    ...matching.map(([pattern]): Answer => ({ push: ["pmessage", pattern, channel, text] })),
  ];
}

function describe(instance: Instance, of: Watched): string {
  const primary = `${of.name} ${addressOf(of.primary, of)}`;
  if (instance === of.primary) return `master ${primary}`;
  return `slave ${nameOf(endpointOf(instance, of))} ${addressOf(instance, of)} @ ${primary}`;
}

function addressOf(instance: Instance, of: Watched): string {
  const { host, port } = endpointOf(instance, of);
  return `${host} ${port}`;
}
