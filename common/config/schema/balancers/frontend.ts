import ipaddr from "ipaddr.js";
import * as z from "zod";
import { CERTIFICATE_PATH } from "../../proxies/bind.js";
import { listOf } from "../codec.js";
import type { ModelOf } from "../codec.js";
import { defaulted, key, optional, section } from "../keys.js";
import type { FieldsOf } from "../keys.js";
import { line, lines, oneOrMore } from "../values.js";
import { abortIfInvalid, checkedText } from "../issues.js";

const HOST_LABEL = /^[a-z0-9]([a-z0-9_-]{0,62})$/i;

function hostProblem(text: string): string | null {
  if (/^\[[0-9a-f:.]+\]$/i.test(text) && ipaddr.IPv6.isValid(text.slice(1, -1))) return null;
  const labels = text.replace(/^\*\./, "").replace(/\.$/, "").split(".");
  if (text.length <= 254 && labels.every((label) => HOST_LABEL.test(label))) return null;
  if (text === "*") return "is not a valid host: leave out host to match every host";
  if (ipaddr.IPv6.isValid(text)) return `is an IPv6 address without brackets: use "[${text}]"`;
  if (/:\d+$/.test(text)) return "has a port: remove it, because a host matches with any port";
  if (/[^ -~]/.test(text))
    return "is not a valid host: use ASCII, and the xn-- form of an international name";
  return "is not a valid host: use a name such as shop.example.com or *.example.com, or an IP address";
}

const PATH_LENGTH_MAX = 1_024;

/** The allowed characters cannot end a quoted string in HAProxy or nginx. */
function pathProblem(text: string): string | null {
  if (!text.startsWith("/")) return 'must start with "/", such as /api';
  if (text.length > PATH_LENGTH_MAX) return `is too long: use at most ${PATH_LENGTH_MAX} characters`;
  if (text.includes("*")) return 'must not contain "*": a path such as /api also matches everything below it';
  if (/[?#]/.test(text)) return "must not contain a query or a fragment: use only the path, such as /api";
  if (/\/\/|\/\.\.?(\/|$)/.test(text))
    return 'must not contain "//" or the segments "." and "..": use a path such as /api/v1';
  if (/[^\w/.~!$&()+,;=:@%-]|%(?![0-9a-f]{2})/i.test(text))
    return "is not a valid path: use letters, digits and / - _ . ~ ! $ & ( ) + , ; = : @, and percent-encode other characters, such as %20 for a space";
  return null;
}

const host = checkedText(hostProblem);

const route = section({
  host: optional("host", host).describe(
    "A name, `*.example.com` or an IP address, without a port. Default: any host",
  ),
  path: optional("path", checkedText(pathProblem)).describe(
    "Prefix of whole segments, such as `/api`. Default: any path",
  ),
  cluster: key("cluster", z.string()).describe("The HTTP cluster to route to"),
  stripPrefix: optional("strip_prefix", z.boolean())
    .absentIf(false)
    .describe("Remove `path` from the request, so that `/api/orders` reaches the node as `/orders`"),
});
export type RouteConfig = ModelOf<typeof route>;
const routes = listOf(route, z.array(route.schema).min(1, "is empty: add a route, or remove the key"));

const certificateFile = z
  .string()
  .regex(CERTIFICATE_PATH, "is not a valid certificate path: use an absolute path without control characters")
  .describe("PEM file with the certificate, its chain and its key, on the proxy's host");

const certificateMapping = z.strictObject({
  file: certificateFile,
  hosts: oneOrMore(host.check(abortIfInvalid))
    .optional()
    .describe("The names in the certificate. Required if there are several certificates"),
});

const certificate = z.union(
  [certificateFile.transform((file): z.output<typeof certificateMapping> => ({ file })), certificateMapping],
  "expected the path of a PEM file, or a mapping with file and hosts",
);
const certificates = z.array(certificate).min(1, "is empty: add a certificate, or remove the key");

export const frontendBind = oneOrMore(
  z
    .union([line.min(1), z.int().min(1).max(65_535)], {
      error: "expected a port, or an address in HAProxy bind syntax",
    })
    .check(abortIfInvalid),
)
  .transform((binds) => binds.map((bind) => (typeof bind === "number" ? `:${bind}` : bind)))
  .describe("Ports, or addresses in HAProxy's `bind` syntax, such as `127.0.0.1:8080`");

export const frontendKeys = {
  bind: key("bind", frontendBind).printedIfEmpty(),
  options: defaulted("options", lines, [])
    .printedIfEmpty()
    .describe("Lines for HAProxy's frontend or nginx's `server` block"),
  cluster: optional("cluster", z.string()).describe(
    "The cluster to route to. With `routes`, the optional cluster for unmatched requests. Default: the frontend's name",
  ),
  role: optional("role", z.enum(["primary", "replica"])).describe(
    "Route only to nodes with this role. Needs Redis, or a check with `roles`",
  ),
  /** As the user wrote them. `route-table.ts` defines their meaning. */
  routes: optional("routes", routes).describe(
    "Route HTTP requests by host and path. Their clusters need not be listed in `clusters`",
  ),
  certificates: optional("certificates", certificates).describe(
    "With `routes`: PEM files, chosen by SNI. The first is the default",
  ),
};
export type FrontendConfig = FieldsOf<typeof frontendKeys>;
