import type { Event } from "../live/model.js";

/** An event counts as an effect of a decision only within this time. */
const WINDOW_MS = 60_000;

const DELIVERY_TEXT: Readonly<Record<string, string>> = {
  "delivery.late": "has not responded",
  "delivery.failed": "failed to apply the change",
  "delivery.converged": "applied the change",
};

type Decision = {
  readonly decidedAt: string;
  readonly cluster: string;
  readonly balancers: readonly string[];
};
/** A reaction to a decision, `ms` milliseconds after it. */
type Effect = { readonly ms: number; readonly text: string };

/**
 * How triggers and proxies reacted to a decision. A failing proxy is tracked until it is in sync, however late.
 * @param events The events since the decision, oldest first.
 */
export function decisionEffects(
  events: readonly Pick<Event, "type" | "time" | "data">[],
  { decidedAt, cluster, balancers }: Decision,
): readonly Effect[] {
  const firstMs = new Map<string, number>();
  /** The type of the last event recorded for each proxy. */
  const lastType = new Map<string, string>();
  for (const { type, time, data } of events) {
    const ms = Date.parse(time) - Date.parse(decidedAt);
    const record = (text: string): unknown => firstMs.set(text, firstMs.get(text) ?? ms);
    if (type === "run.finished" && data.cluster === cluster && ms <= WINDOW_MS) record(data.message);
    const { balancer = "", target = "" } = data as { readonly balancer?: string; readonly target?: string };
    const proxy = `${balancer} on ${target}`;
    const isTracked = lastType.has(proxy) ? lastType.get(proxy) !== "delivery.converged" : ms <= WINDOW_MS;
    if (!(type in DELIVERY_TEXT && balancers.includes(balancer) && isTracked)) continue;
    lastType.set(proxy, type);
    record(`${proxy} ${DELIVERY_TEXT[type]}`);
  }
  return [...firstMs].map(([text, ms]) => ({ ms, text }));
}
