import { counted } from "../text/plural.js";

/** Generation hashes are abbreviated to this many characters, like Git commit ids. */
const GENERATION_LENGTH = 12;

export function shortGeneration(generation: string): string {
  return generation === "" ? "-" : generation.slice(0, GENERATION_LENGTH);
}

/** A `BalancerChange` of a plan. `price` is the apply method, `patience` the drain timeout. */
type BalancerImpact = Readonly<Record<"name" | "type" | "price" | "patience", string>> & {
  readonly problems: readonly string[];
  readonly connections: bigint | number;
};

/** Describes how a load balancer's proxies would apply a configuration change. */
export function impactText(change: BalancerImpact): string {
  const { name, type, price, problems, patience } = change;
  if (price === "refused") return `load balancer ${name} cannot be rendered: ${problems.join("; ")}`;
  if (price === "replaced")
    return `load balancer ${name} needs new proxies: stop the old ones and start ${type} with the new configuration file`;
  // For a template, the effect on open connections is unknown.
  if (type === "template") return `load balancer ${name}: rewrites its files and runs its reload command`;
  const connections = Number(change.connections);
  const limit = patience === "" ? "or time out" : `for up to ${patience}`;
  const effect =
    price === "runtime"
      ? "applies this at runtime; no connections are closed"
      : `reloads; ${connections === 0 ? "open connections" : counted(connections, "open connection")} may finish ${limit}`;
  return `load balancer ${name}: ${type} ${effect}`;
}

/** How a configuration was applied to a proxy. The other methods, such as `unchanged`, apply nothing. */
export const APPLY_METHOD_TEXT: Readonly<Record<string, string>> = {
  runtime: "through the runtime API",
  reload: "by reload",
};
