/** A load balancing algorithm, parsed from HAProxy's `balance` syntax for use by other proxy types. */
export type Algorithm =
  | { readonly kind: "roundrobin" | "leastconn" | "random" }
  /** Routes requests with the same key to the same node while that node is in rotation. */
  | { readonly kind: "hash"; readonly key: HashKey };

export type HashKey =
  /** The client's IP address. */
  | { readonly kind: "source" }
  /** The request path, without the query string. */
  | { readonly kind: "path" }
  | { readonly kind: "parameter" | "header"; readonly name: string };

/** Parses `roundrobin`, `uri`, `hdr(NAME)`, `url_param NAME`, etc. Null if only HAProxy supports the value. */
export function parseAlgorithm(text: string): Algorithm | null {
  const match = /^([a-z_]+)(?:\(([^()\s]+)\)| +(\S+))?$/.exec(text.trim());
  const [, keyword = "", parenthesized, trailing] = match ?? [];
  const name = parenthesized ?? trailing;
  if (keyword === "url_param" || keyword === "hdr") {
    if (name === undefined || !/^[A-Za-z0-9_-]{1,100}$/.test(name)) return null;
    return { kind: "hash", key: { kind: keyword === "hdr" ? "header" : "parameter", name } };
  }
  // The number of draws in `random(2)` is ignored: other proxies use their own.
  if (keyword === "random" && (name === undefined || /^\d+$/.test(name))) return { kind: "random" };
  if (name !== undefined) return null;
  if (keyword === "source") return { kind: "hash", key: { kind: "source" } };
  if (keyword === "uri") return { kind: "hash", key: { kind: "path" } };
  return keyword === "roundrobin" || keyword === "leastconn" ? { kind: keyword } : null;
}
