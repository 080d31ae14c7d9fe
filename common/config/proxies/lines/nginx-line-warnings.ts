/** Finds the user's nginx lines that a generated line overrides, or that apply to none of the traffic. */
import { DEFAULT_ALGORITHM } from "../../defaults.js";
import type { BalancerConfig } from "../../schema/balancers/balancer.js";
import { namesOf } from "./line-places.js";
import type { LinePlace } from "./line-places.js";
import { directivesOf } from "./nginx-directives.js";
import { allowsResending, hasInclude } from "./nginx-overrides.js";
import { certificateFilesOf, hasDefaultCluster } from "../route-table.js";

type Line = LinePlace & {
  readonly balancer: BalancerConfig;
  readonly directive: string;
  readonly values: readonly string[];
  /** The user's own servers, locations or included files may inherit the line. */
  readonly hasOwnTraffic: boolean;
};

/** Each returns the end of a sentence about the line, or null. The first result counts. */
const RULES = [wrongProtocol, overridden, needsBuffering];

/** The arguments of other directives may hold a secret. */
const SHOWN_IN_FULL = /_(timeout|size|next_upstream)$|^(least_conn|ip_hash|random)$/;

/** A directive in quotes, for a message. */
export function quoteNginxLine([directive = "", ...values]: readonly string[]): string {
  return `"${[directive, ...(SHOWN_IN_FULL.test(directive) || values.length === 0 ? values : ["…"])].join(" ")}"`;
}

export function nginxLineWarnings(balancer: BalancerConfig, places: readonly LinePlace[]): readonly string[] {
  return places.flatMap((place) => {
    const inner = [...place.lines, ...place.frontends.flatMap(({ options }) => options)];
    const hasOwnTraffic = hasInclude(inner) || directivesOf(inner).some(([name]) => name?.endsWith("_pass"));
    return directivesOf(place.kind === "global" ? [] : place.lines, 0).flatMap(([directive, ...values]) => {
      if (directive === undefined) return [];
      const line = { ...place, balancer, directive, values, hasOwnTraffic };
      const problem = RULES.map((rule) => rule(line)).find((each) => each !== null);
      return problem === undefined
        ? []
        : `${quoteNginxLine([directive, ...values])} in ${place.name} ${problem}`;
    });
  });
}

/** Directives of nginx's proxy module that do not belong to one upstream protocol. */
const DECLARATIONS = /^proxy_(cache_path|temp_path|headers_hash_.*)$/;

function wrongProtocol({ kind, directive, clusters, hasOwnTraffic }: Line): string | null {
  const protocols = new Set(clusters.map(({ protocol }) => protocol));
  if (kind === "backend" || protocols.size === 0) return null;
  const noEffect = `has no effect on ${namesOf(clusters)}`;
  if (!protocols.has("http") && !protocols.has("grpc")) {
    if (kind === "defaults")
      return `${noEffect}, because defaults go into the http block and TCP uses the stream block; move it to the frontend's options if the stream module has it`;
    return directive.endsWith("_set_header") ? `${noEffect}, because TCP has no headers; remove it` : null;
  }
  if (hasOwnTraffic || DECLARATIONS.test(directive)) return null;
  if (directive.startsWith("proxy_") && !protocols.has("http"))
    return `${noEffect}, because nginx uses its grpc_ directives for gRPC; use one of those, such as "grpc_read_timeout" or "grpc_set_header"`;
  if (directive.startsWith("grpc_") && !protocols.has("grpc"))
    return `${noEffect}, because it applies only to gRPC; use "${directive.replace("grpc_", "proxy_")}"`;
  return null;
}

const METHODS = new Set(["least_conn", "ip_hash", "hash", "random"]);

/** The generated lines that do not yield to the user's. */
function overridden(line: Line): string | null {
  const { kind, directive, values, balancer, clusters, frontends, hasOwnTraffic } = line;
  const { algorithm } = balancer;
  if (kind === "backend") {
    const agrees =
      algorithm === DEFAULT_ALGORITHM || (algorithm === "leastconn" && directive === "least_conn");
    return METHODS.has(directive) && !agrees ? `overrides algorithm: ${algorithm}; remove one of them` : null;
  }
  const hasHttp = clusters.some(({ protocol }) => protocol === "http");
  if (directive === "proxy_next_upstream" && hasHttp && values[0] !== "off" && !allowsResending(values))
    return 'has no effect on PUT, DELETE and unusual methods, which are never sent twice; add "non_idempotent" to retry every method, including POST';
  const hasCertificate = frontends.some((frontend) => certificateFilesOf(frontend).length > 0);
  if (/^ssl_certificate(_key)?$/.test(directive) && kind === "defaults" && hasCertificate && !hasOwnTraffic)
    return 'has no effect, because each TLS bind names its certificate; use "ssl crt FILE" in bind';
  const isBehindProxy = frontends.some(({ bind }) => bind.some((text) => /\saccept-proxy\b/.test(text)));
  const hasOwnHeader = directivesOf(balancer.defaultsOptions, 0).some(
    ([name, value]) => name === "real_ip_header" && value !== "proxy_protocol",
  );
  if (
    /^(real_ip_header|set_real_ip_from)$/.test(directive) &&
    kind === "defaults" &&
    isBehindProxy &&
    hasOwnHeader
  )
    return 'has no effect on a frontend with "accept-proxy", which takes the client\'s address from the PROXY protocol; move it to the options of the frontends that need it';
  if (directive === "error_page" && values.includes("404") && !frontends.every(hasDefaultCluster))
    return 'has no effect on the 404 for a request that matches no route; set the frontend\'s "cluster" to serve those requests';
  return null;
}

function needsBuffering({ directive, values, balancer, frontends }: Line): string | null {
  if (!/^proxy_(cache|store|limit_rate)$/.test(directive) || values[0] === "off") return null;
  const lines = [...balancer.defaultsOptions, ...frontends.flatMap(({ options }) => options)];
  return hasInclude(lines) || directivesOf(lines).some((words) => words.join(" ") === "proxy_buffering on")
    ? null
    : 'has no effect, because responses are streamed without buffering; add "proxy_buffering on;"';
}
