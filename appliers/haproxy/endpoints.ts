import type { Endpoint } from "../file/driver.js";

/** TCP endpoints of the `bind` lines of a file. What is not plain (variables, sockets, ranges) is not probed. */
export function endpointsOf(text: string): readonly Endpoint[] {
  const endpoints: Endpoint[] = [];
  for (const line of text.split("\n")) {
    const match = /^\s*bind\s+(\S+)(\s.*|)$/.exec(line);
    if (match === null || /\b(transparent|interface|namespace)\b/.test(match[2] ?? "")) continue;
    for (const address of (match[1] ?? "").split(",")) {
      const endpoint = endpointOf(address);
      if (endpoint !== null) endpoints.push(endpoint);
    }
  }
  return endpoints;
}

function endpointOf(address: string): Endpoint | null {
  const match = /^(?:ipv[46]@)?(\[[0-9A-Fa-f:.]+\]|[\w.:-]+|\*)?:(\d{1,5})$/.exec(address);
  const port = Number(match?.[2]);
  if (match === null || port < 1 || port > 65_535) return null;
  const host = (match[1] ?? "").replace(/^\[|\]$/g, "");
  return { host: host === "" || host === "*" ? "0.0.0.0" : host, port };
}
