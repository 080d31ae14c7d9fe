/** What clients of the Redis protocol are answered: https://redis.io/docs/latest/develop/reference/protocol-spec/ */
export type Answer =
  | string
  | number
  /** The null array in RESP2. */
  | null
  | typeof NULL_STRING
  | { readonly status: string }
  | { readonly error: string }
  | readonly Answer[]
  /** A flat array to those that speak RESP2. */
  | { readonly record: Readonly<Record<string, Answer>> }
  /** What a subscriber did not ask for; an array in RESP2. */
  | { readonly push: readonly Answer[] };

export const OK = { status: "OK" } as const;
/** RESP2 has two nulls, and clients expect the right one. */
export const NULL_STRING = { isNullString: true } as const;

export type Protocol = 2 | 3;

export function encodeAnswer(answer: Answer, protocol: Protocol): string {
  if (answer === null) return protocol === 3 ? "_\r\n" : "*-1\r\n";
  if (typeof answer === "number") return `:${answer}\r\n`;
  if (typeof answer === "string") return `$${Buffer.byteLength(answer)}\r\n${answer}\r\n`;
  if (isList(answer)) return list("*", answer, protocol);
  if ("isNullString" in answer) return protocol === 3 ? "_\r\n" : "$-1\r\n";
  if ("status" in answer) return `+${answer.status}\r\n`;
  if ("error" in answer) return `-${answer.error.replaceAll(/[\r\n]/g, " ")}\r\n`;
  if ("push" in answer) return list(protocol === 3 ? ">" : "*", answer.push, protocol);
  const entries = Object.entries(answer.record);
  if (protocol === 2) return list("*", entries.flat(), protocol);
  return `%${entries.length}\r\n${entries
    .flat()
    .map((each) => encodeAnswer(each, protocol))
    .join("")}`;
}

function list(mark: string, items: readonly Answer[], protocol: Protocol): string {
  return `${mark}${items.length}\r\n${items.map((each) => encodeAnswer(each, protocol)).join("")}`;
}

function isList(answer: Answer): answer is readonly Answer[] {
  return Array.isArray(answer);
}
