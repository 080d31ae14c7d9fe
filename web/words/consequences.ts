import type { Event } from "../live/model.js";

/** How long after a decision something may still be called its consequence. Milliseconds. */
const FOLLOWS_MS = 60_000;

const DELIVERIES: Readonly<Record<string, string>> = {
  "delivery.late": "has not responded",
  "delivery.failed": "failed to apply the change",
  "delivery.converged": "applied the change",
};

type Decision = {
  readonly decidedAt: string;
  readonly cluster: string;
  readonly balancers: readonly string[];
};
/** `ms`: after the decision. */
type Consequence = { readonly ms: number; readonly text: string };

/**
 * What triggers and proxies made of a decision. A proxy that had trouble is followed until it has taken it, however late.
 * @param events since the decision, oldest first.
 */
export function consequencesOf(
  events: readonly Pick<Event, "type" | "time" | "data">[],
  { decidedAt, cluster, balancers }: Decision,
): readonly Consequence[] {
  const firstMs = new Map<string, number>();
  /** By proxy, the type of the last event that was told of it. */
  const told = new Map<string, string>();
  for (const { type, time, data } of events) {
    const ms = Date.parse(time) - Date.parse(decidedAt);
    const tell = (text: string): unknown => firstMs.set(text, firstMs.get(text) ?? ms);
    if (type === "run.finished" && data.cluster === cluster && ms <= FOLLOWS_MS) tell(data.message);
    const { balancer = "", target = "" } = data as { readonly balancer?: string; readonly target?: string };
    const proxy = `${balancer} on ${target}`;
    const isOpen = told.has(proxy) ? told.get(proxy) !== "delivery.converged" : ms <= FOLLOWS_MS;
    if (!(type in DELIVERIES && balancers.includes(balancer) && isOpen)) continue;
    told.set(proxy, type);
    tell(`${proxy} ${DELIVERIES[type]}`);
  }
  return [...firstMs].map(([text, ms]) => ({ ms, text }));
}
