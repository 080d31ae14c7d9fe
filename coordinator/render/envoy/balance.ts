import type { Algorithm } from "../../../common/config/proxies/algorithm.js";
import { assertNever } from "../../../common/errors.js";
import type { JsonObject } from "../../../common/config/json.js";

/** Envoy's settings for a load balancing algorithm. */
export type LbSettings = {
  /** Fields of the cluster. */
  readonly cluster: JsonObject;
  /** The `hash_policy` of an HTTP route and of a TCP proxy. Empty if nothing is hashed. */
  readonly httpHash: readonly JsonObject[];
  readonly tcpHash: readonly JsonObject[];
};

/** The number of nodes compared for `leastconn`. With a dozen nodes, this is as good as comparing all. */
const LEASTCONN_CHOICES = 8;
/** HAProxy's `random` picks the less busy of two random nodes. */
const RANDOM_CHOICES = 2;

/** Hash algorithms use Maglev, which is consistent: few clients move when a node is added or removed. */
export function lbSettingsOf(algorithm: Algorithm, slowStartMs: number): LbSettings {
  const slow =
    slowStartMs > 0 ? { slow_start_config: { slow_start_window: toProtoDuration(slowStartMs) } } : {};
  switch (algorithm.kind) {
    case "roundrobin":
      return unhashed({
        lb_policy: "ROUND_ROBIN",
        ...(slowStartMs > 0 ? { round_robin_lb_config: slow } : {}),
      });
    case "leastconn":
    case "random": {
      const count = algorithm.kind === "leastconn" ? LEASTCONN_CHOICES : RANDOM_CHOICES;
      return unhashed({
        lb_policy: "LEAST_REQUEST",
        least_request_lb_config: { choice_count: count, ...slow },
      });
    }
    case "hash":
      return hashed(algorithm.key);
    default:
      return assertNever(algorithm);
  }
}

function unhashed(cluster: JsonObject): LbSettings {
  return { cluster, httpHash: [], tcpHash: [] };
}

function hashed(key: Extract<Algorithm, { kind: "hash" }>["key"]): LbSettings {
  switch (key.kind) {
    case "source":
      return maglev({ connection_properties: { source_ip: true } }, [{ source_ip: {} }]);
    case "path": {
      const withoutQuery = { pattern: { regex: "\\?.*" }, substitution: "" };
      return maglev({ header: { header_name: ":path", regex_rewrite: withoutQuery } });
    }
    case "parameter":
      return maglev({ query_parameter: { name: key.name } });
    case "header":
      return maglev({ header: { header_name: key.name } });
    default:
      return assertNever(key);
  }
}

function maglev(httpHash: JsonObject, tcpHash: readonly JsonObject[] = []): LbSettings {
  return { cluster: { lb_policy: "MAGLEV" }, httpHash: [httpHash], tcpHash };
}

/** Formats a duration for protobuf JSON. */
export function toProtoDuration(milliseconds: number): string {
  return `${milliseconds / 1_000}s`;
}
