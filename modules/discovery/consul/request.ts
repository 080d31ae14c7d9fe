/** Parses the path and parameters of a read. Pure. */
import { tryOr } from "../../../common/errors.js";
import { parseDuration } from "../../../common/text/duration.js";
import { truncate } from "../../../common/text/truncate.js";
import type { CatalogQuery } from "./catalog-query.js";

export type ConsulRead =
  | ConsulRefusal
  | { readonly kind: "self" | "leader" | "datacenters" }
  | {
      readonly kind: "catalog";
      readonly query: CatalogQuery;
      /** The index of the response that the client has, or 0. */
      readonly index: number;
      readonly waitMs: number;
    };

export type ConsulRefusal = { readonly kind: "refusal"; readonly status: number; readonly message: string };

export const OFFERED_READS =
  "clusterduck offers only Consul's discovery reads: GET /v1/agent/self, status/leader, catalog/datacenters, " +
  "catalog/nodes, catalog/services, catalog/service/NAME, health/service/NAME, health/checks/NAME and health/state/STATE";

/** The same as Consul's. */
const WAIT_DEFAULT_MS = 300_000;
const WAIT_MAX_MS = 600_000;
const STATES = ["any", "passing", "warning", "critical", "maintenance", "unknown"];
/** Ignoring one of these would return instances that the client has excluded. Each has the values that exclude none. */
const UNSUPPORTED_PARAMETERS: Readonly<Record<string, readonly string[]>> = {
  filter: [""],
  ns: ["", "default"],
  partition: ["", "default"],
  peer: [""],
  "sameness-group": [""],
};

export function parseRead(path: string, parameters: URLSearchParams, datacenter: string): ConsulRead {
  const route = routeOf(path);
  if (route.kind === "refusal") return route;
  const refusal = checkParameters(parameters, datacenter);
  if (refusal !== null) return refusal;
  if (route.kind !== "catalog") return route;
  const { form, service } = route;
  const passing = form === "healthEntry" ? (parameters.get("passing") ?? "false") : "false";
  const isPassingOnly = /^(|1|t|true)$/i.test(passing);
  if (!isPassingOnly && !/^(0|f|false)$/i.test(passing)) return invalid("passing", passing, "true or false");
  const index = parameters.get("index") ?? "";
  if (!/^\d{0,20}$/.test(index))
    return invalid("index", index, "the X-Consul-Index header of an earlier response");
  const wait = parameters.get("wait") ?? "";
  const waitMs = parseWait(wait);
  if (waitMs === null) return invalid("wait", wait, "a duration with a unit, such as 30s or 5m");
  const tags = form === "healthEntry" || form === "catalogEntry" ? parameters.getAll("tag") : [];
  const query: CatalogQuery = {
    form,
    service,
    status: isPassingOnly ? "passing" : route.status,
    tags: [...new Set(tags.map((tag) => tag.toLowerCase()))].sort(),
    meta: [...new Set(parameters.getAll("node-meta"))].sort().map((pair) => {
      const [key = "", ...value] = pair.split(":");
      return [key, value.join(":")];
    }),
  };
  return { kind: "catalog", query, index: Number(index), waitMs };
}

type Route =
  | Exclude<ConsulRead, { kind: "catalog" }>
  | ({ readonly kind: "catalog" } & Pick<CatalogQuery, "form" | "service" | "status">);

const ALL = { kind: "catalog", service: null, status: null } as const;
const FIXED_ROUTES = new Map<string, Route>([
  ["/v1/agent/self", { kind: "self" }],
  ["/v1/status/leader", { kind: "leader" }],
  ["/v1/catalog/datacenters", { kind: "datacenters" }],
  ["/v1/catalog/nodes", { ...ALL, form: "node" }],
  ["/v1/catalog/services", { ...ALL, form: "services" }],
]);

function routeOf(path: string): Route {
  const fixed = FIXED_ROUTES.get(path);
  if (fixed !== undefined) return fixed;
  const [, endpoint, encoded = ""] =
    /^\/v1\/(catalog\/service|health\/(?:service|checks|state))\/(.*)$/.exec(path) ?? [];
  // Clients take a 404 for an empty result, such as a key that is not set or a lock that is free.
  if (endpoint === undefined)
    return refuse(path.startsWith("/v1/") ? 501 : 404, `This path is not supported. ${OFFERED_READS}`);
  const name = tryOr(() => decodeURIComponent(encoded), "");
  if (endpoint === "health/state") {
    if (!STATES.includes(name)) return invalid("check state", encoded, "any, passing, warning or critical");
    return { ...ALL, form: "check", status: name === "any" ? null : name };
  }
  if (name === "") return invalid("service name", encoded, "the name of a cluster");
  if (endpoint === "health/checks") return { ...ALL, form: "check", service: name };
  return { ...ALL, form: endpoint === "health/service" ? "healthEntry" : "catalogEntry", service: name };
}

function checkParameters(parameters: URLSearchParams, datacenter: string): ConsulRefusal | null {
  for (const [name, harmless] of Object.entries(UNSUPPORTED_PARAMETERS))
    if (parameters.getAll(name).some((value) => !harmless.includes(value)))
      return refuse(400, `The ${name} parameter is not supported: select with passing, tag and node-meta`);
  for (const name of ["stale", "cached"])
    if (parameters.has(name) && parameters.has("consistent"))
      return refuse(400, `The ${name} and consistent parameters exclude each other: remove one`);
  const wanted = parameters.get("dc") ?? "";
  if (wanted === "" || wanted.toLowerCase() === datacenter.toLowerCase()) return null;
  // The status and the first words are Consul's, and clients match them.
  return refuse(500, `No path to datacenter ${quote(wanted)}: agent.datacenter is "${datacenter}"`);
}

/** As in Consul, 0 means the default, a longer wait is shortened, and a number needs a unit. Null if invalid. */
function parseWait(text: string): number | null {
  if (text === "" || text === "0") return WAIT_DEFAULT_MS;
  const waitMs = /[a-z]$/.test(text) ? tryOr(() => parseDuration(text), null) : null;
  return waitMs === null ? null : Math.min(waitMs === 0 ? WAIT_DEFAULT_MS : waitMs, WAIT_MAX_MS);
}

export function refuse(status: number, message: string): ConsulRefusal {
  return { kind: "refusal", status, message };
}

function invalid(name: string, value: string, expected: string): ConsulRefusal {
  return refuse(400, `Invalid ${name} ${quote(value)}: use ${expected}`);
}

function quote(value: string): string {
  return JSON.stringify(truncate(value, 100));
}
