/** Finds properties that no node or cluster has. Liquid reads them as nil in conditions, `map`, `sort` and `sum`. */
import { Context } from "liquidjs";

/** Only Unix sockets have a path. */
const OPTIONAL = ["path"];

export class CheckedContext extends Context {
  /** The objects with a fixed set of properties. */
  readonly kinds = new Map<unknown, "node" | "cluster">();
  /** A message for each unknown property that the template has read. */
  readonly unknown = new Map<string, string>();

  override readProperty(...[owner, key]: Parameters<Context["readProperty"]>): unknown {
    const value: unknown = super.readProperty(owner, key);
    const kind = value === undefined ? this.kinds.get(owner) : undefined;
    if (kind !== undefined && typeof key === "string" && !OPTIONAL.includes(key) && !this.unknown.has(key)) {
      const known = Object.keys(owner).join(", ");
      this.unknown.set(key, `a ${kind} has no property ${JSON.stringify(key)}; it has ${known}`);
    }
    return value;
  }
}

/** A property path that is a whole condition, has a default, or is compared with nil. */
const PRESENCE_TEST =
  /(?<![\w.])([\w.]{1,200})["'\]]{0,2}\s{0,20}(?:-?%\}|\n|\s(?:and|or)\s|\|\s{0,20}default\b|[!=]=\s{0,20}(?:nil|null|blank|empty)\b)/g;
/** The argument of a filter that reads a property, which can look like the end of a condition. */
const FILTER_ARGUMENT = /\b(?:map|sort|sort_natural|sum)\s{0,20}:\s{0,20}["'][\w.]{1,200}["']/g;

/** Whether a template provides for the absence of a property, as in `{% if node.NAME %}`. */
export function toleratesAbsence(source: string, property: string): boolean {
  const tests = source.replaceAll(FILTER_ARGUMENT, "").matchAll(PRESENCE_TEST);
  return [...tests].some(([, path = ""]) => path.split(".").includes(property));
}
