/** Fields of INFO by name. */
export type InfoFields = ReadonlyMap<string, string>;

/** For a source that can only look fields up. */
export type InfoLookup = Pick<InfoFields, "get" | "has">;

const EVERY_LINE = linesNamed(["[^#:\\r\\n][^:\\r\\n]*"]);

/** For `parseInfo`. Reading the quarter of the fields that a check needs takes a third of the time. */
export function linesNamed(patterns: readonly string[]): RegExp {
  return new RegExp(`(?:^|\\n)(${[...new Set(patterns)].join("|")}):([^\\r]*)`, "g");
}

/** Reads INFO's `name:value` lines; section titles and anything else are skipped. */
export function parseInfo(text: string, lines: RegExp = EVERY_LINE): InfoFields {
  const fields = new Map<string, string>();
  for (let line = lines.exec(text); line !== null; line = lines.exec(text))
    fields.set(line[1] ?? "", line[2] ?? "");
  // Valkey renamed this field. Callers use the Redis name for both.
  const mode = fields.get("server_mode");
  if (mode !== undefined) fields.set("redis_mode", mode);
  return fields;
}

/** A field as a number. Undefined if it is absent or not a number. */
export function numberOf(fields: InfoLookup, name: string): number | undefined {
  const text = fields.get(name);
  const value = text === undefined || text === "" ? NaN : Number(text);
  return Number.isFinite(value) ? value : undefined;
}

/** The number of keys in all databases. Needs the `keyspace` section. */
export function countKeys(fields: InfoFields): number {
  let sum = 0;
  for (const name of fields.keys())
    if (name.startsWith("db") && /^db\d+$/.test(name))
      sum += Number(/(?:^|,)keys=(\d+)/.exec(fields.get(name) ?? "")?.[1] ?? 0);
  return sum;
}

/** How often a command, such as `config|rewrite`, has run, failed and been rejected. Needs the `commandstats` section. */
export function commandCounts(
  fields: InfoFields,
  command: string,
): { readonly calls: number; readonly failed: number; readonly rejected: number } {
  const line = fields.get(`cmdstat_${command}`) ?? "";
  const count = (name: string): number => Number(new RegExp(`(?:^|,)${name}=(\\d+)`).exec(line)?.[1] ?? 0);
  return { calls: count("calls"), failed: count("failed_calls"), rejected: count("rejected_calls") };
}
