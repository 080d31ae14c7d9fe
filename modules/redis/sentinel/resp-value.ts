/** A reply to a client. Source: https://redis.io/docs/latest/develop/reference/protocol-spec/ */
export type RespValue =
  | string
  | number
  /** The null array in RESP2. */
  | null
  | typeof NULL_STRING
  | { readonly status: string }
  | { readonly error: string }
  | readonly RespValue[]
  /** A map in RESP3, a flat array in RESP2. */
  | { readonly record: Readonly<Record<string, RespValue>> }
  /** A set in RESP3, an array in RESP2. */
  | { readonly set: readonly RespValue[] }
  /** A Pub/Sub message: a push in RESP3, an array in RESP2. */
  | { readonly push: readonly RespValue[] };

export const OK = { status: "OK" } as const;
/** The null bulk string. RESP2 has two nulls, and clients expect the right one. */
export const NULL_STRING = { isNullString: true } as const;

export type RespVersion = 2 | 3;

export function encodeResp(value: RespValue, protocol: RespVersion): string {
  if (value === null) return protocol === 3 ? "_\r\n" : "*-1\r\n";
  if (typeof value === "number") return `:${value}\r\n`;
  if (typeof value === "string") return `$${Buffer.byteLength(value)}\r\n${value}\r\n`;
  if (isList(value)) return encodeList("*", value, protocol);
  if ("isNullString" in value) return protocol === 3 ? "_\r\n" : "$-1\r\n";
  if ("status" in value) return `+${value.status}\r\n`;
  if ("error" in value) return `-${value.error.replaceAll(/[\r\n]/g, " ")}\r\n`;
  if ("set" in value) return encodeList(protocol === 3 ? "~" : "*", value.set, protocol);
  if ("push" in value) return encodeList(protocol === 3 ? ">" : "*", value.push, protocol);
  const entries = Object.entries(value.record);
  if (protocol === 2) return encodeList("*", entries.flat(), protocol);
  const items = entries.flat().map((each) => encodeResp(each, protocol));
  return `%${entries.length}\r\n${items.join("")}`;
}

function encodeList(prefix: string, items: readonly RespValue[], protocol: RespVersion): string {
  return `${prefix}${items.length}\r\n${items.map((each) => encodeResp(each, protocol)).join("")}`;
}

function isList(value: RespValue): value is readonly RespValue[] {
  return Array.isArray(value);
}
