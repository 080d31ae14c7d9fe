import { parseBind } from "../../../common/config/proxies/bind.js";
import type { JsonObject } from "../../../common/config/json.js";
import { coversHost } from "../../../common/config/proxies/route-table.js";
import type { RouteRow } from "../../../common/config/proxies/route-table.js";
import type { ClusterPlan } from "./clusters.js";

/** The failures after which the node cannot have processed the request. */
const RETRY_IF_UNSENT = "connect-failure,refused-stream,reset-before-request";
/** Each retry goes to another node. */
const RETRIES = 3;
/** Finds a node at a tenth of its weight behind three that have failed. */
const RAMP_PICKS = 30;
/**
 * Envoy keeps reading a body while it waits to retry, and gives up when the buffer is full. In its default wait of up to
 * 25 ms, a fast client can fill the buffer.
 */
const PROMPT_RETRY = { retry_back_off: { base_interval: "0.001s" } };

/**
 * A frontend's route configuration, and a second one if some of its listeners accept the PROXY protocol.
 * @param table With the clusters' names in Envoy. By default, every request goes to the plan's cluster.
 */
export function renderRoutes(
  plan: ClusterPlan,
  binds: readonly string[],
  table: readonly RouteRow[] = [{ host: "", path: "", cluster: plan.cluster.name }],
): readonly JsonObject[] {
  const direct = routeConfigurationOf(plan, table);
  const isBehindProxy = binds
    .map(parseBind)
    .some((each) => each.kind === "parsed" && each.bind.isBehindProxy);
  if (!isBehindProxy || plan.hasLegacySettings) return [direct];
  // The direct peer is the proxy in front. These listeners append the client's address themselves.
  const { request_headers_to_add: _, ...rest } = direct;
  return [direct, { ...rest, name: proxiedRouteName(plan) }];
}

/** The name of the routes for PROXY protocol listeners. It is unique, because cluster names cannot contain "@". */
export function proxiedRouteName({ cluster }: ClusterPlan): string {
  return `${cluster.name}@accept-proxy`;
}

/** Envoy selects one virtual host and never falls through to another, so each has all rows that cover its host. */
function routeConfigurationOf(plan: ClusterPlan, table: readonly RouteRow[]): JsonObject {
  const { name } = plan.cluster;
  const hosts = [...new Set(table.map(({ host }) => host))];
  return {
    name,
    request_headers_to_add: [
      {
        header: { key: "x-forwarded-for", value: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%" },
        append_action: "APPEND_IF_EXISTS_OR_ADD",
      },
    ],
    request_headers_to_remove: ["x-envoy-external-address"],
    ...(hosts.some((host) => host !== "") ? { ignore_port_in_host_matching: true } : {}),
    virtual_hosts: hosts.map((host) => ({
      name: host === "" ? name : host,
      domains: host === "" ? ["*"] : [host, `${host}.`],
      ...(plan.retryBufferBytes !== null && { request_body_buffer_limit: plan.retryBufferBytes }),
      routes: table.filter((row) => coversHost(row, host)).flatMap((row) => routesOf(row, plan)),
    })),
  };
}

/** A request that was already sent is retried only for GET and HEAD. */
function routesOf(
  row: RouteRow,
  { balance, rampsReturns, retryBufferBytes }: ClusterPlan,
): readonly JsonObject[] {
  const route = (match: JsonObject, retryOn: string, backOff: JsonObject = {}): JsonObject => ({
    match,
    route: {
      cluster: row.cluster,
      ...(row.stripPrefix && { prefix_rewrite: "/" }),
      // Disables the response timeout.
      timeout: "0s",
      retry_policy: {
        retry_on: retryOn,
        num_retries: RETRIES,
        retry_host_predicate: [{ name: "previous_hosts", typed_config: { "@type": PREVIOUS_HOSTS } }],
        host_selection_retry_max_attempts: rampsReturns ? RAMP_PICKS : RETRIES,
        ...backOff,
      },
      ...(balance.httpHash.length === 0 ? {} : { hash_policy: balance.httpHash }),
    },
  });
  const isReadMethod = { name: ":method", string_match: { safe_regex: { regex: "GET|HEAD" } } };
  return pathMatchesOf(row).flatMap((match) => [
    route({ ...match, headers: [isReadMethod] }, `${RETRY_IF_UNSENT},reset`),
    route(match, RETRY_IF_UNSENT, retryBufferBytes === null ? {} : PROMPT_RETRY),
  ]);
}

function pathMatchesOf({ path, stripPrefix }: RouteRow): readonly JsonObject[] {
  if (path === "") return [{ prefix: "/" }];
  // `prefix_rewrite` replaces the matched text, so the match must cover the slash that follows the prefix.
  return stripPrefix ? [{ prefix: `${path}/` }, { path }] : [{ path_separated_prefix: path }];
}

const PREVIOUS_HOSTS =
  "type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate";
