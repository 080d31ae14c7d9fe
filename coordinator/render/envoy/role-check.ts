/** Envoy's own copy of an HTTP check with `roles`. Without it, clients would stay connected to a demoted primary. */
import { httpOptions } from "../../../common/config/checks/http.js";
import { isPlainHttpCheck } from "../../../common/config/checks/plain-request.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import type { JsonObject } from "../../../common/config/json.js";
import { checksForNode } from "../../../common/config/node-checks.js";
import { formatAddress, publicHost } from "../../../common/model/address.js";
import type { Address } from "../../../common/model/address.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import type { ClusterSlice } from "../balancer-view.js";
import { booleanOf } from "../attribute-values.js";
import { toProtoDuration } from "./balance.js";

/** The check, if Envoy can repeat it. A request that differs could fail, and Envoy would stop all writes. */
export function repeatableRoleCheck({ roleCheck, nodes }: ClusterSlice): CheckConfig | undefined {
  if (!isPlainHttpCheck(roleCheck)) return undefined;
  // Envoy would use a node's TLS settings for the check too.
  const hasTlsNodes = nodes.some(({ attributes }) => booleanOf(attributes["ssl"] ?? false) === true);
  return hasTlsNodes ? undefined : roleCheck;
}

/** The health check settings of an Envoy cluster. Envoy applies `fall` to timeouts, but not to a wrong status. */
export function roleHealthCheck({ options, everyMs, timeoutMs, fall }: CheckConfig): JsonObject {
  const interval = toProtoDuration(everyMs);
  const path = httpOptions.parse(options).roles?.primary ?? "/";
  return {
    close_connections_on_host_health_failure: true,
    health_checks: [
      {
        timeout: toProtoDuration(timeoutMs),
        interval,
        no_traffic_interval: interval,
        unhealthy_threshold: fall,
        healthy_threshold: 1,
        http_health_check: { path, expected_statuses: [{ start: 200, end: 300 }] },
      },
    ],
  };
}

/** The port and Host header of the check for one `Endpoint`. */
export function endpointCheckOf(
  check: CheckConfig,
  attributes: NodeAttributes,
  address: Address,
): JsonObject {
  if (address.kind === "unix") return { health_check_config: { hostname: "localhost" } };
  const given = checksForNode([check], attributes)[0]?.options["port"];
  const port = httpOptions.shape.port.safeParse(given).data ?? address.port;
  const hostname = formatAddress({ ...address, host: publicHost(address.host), port });
  return { health_check_config: { port_value: port, hostname } };
}
