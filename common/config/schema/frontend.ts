import ipaddr from "ipaddr.js";
import * as z from "zod";

import { CERTIFICATE_PATH } from "../proxies/bind.js";
import { normalHost, normalRoute } from "../proxies/route-table.js";
import { line, lines, oneOrMore } from "./values.js";

export type FrontendConfig = {
  readonly bind: readonly string[];
  readonly options: readonly string[];
  /** The cluster to route to. If absent, the one with the frontend's name. With `routes`: the default cluster. */
  readonly cluster?: string;
  /** Routes only to nodes with this role. If absent, to all nodes. */
  readonly role?: "primary" | "replica";
  /** As the user wrote them. `route-table.ts` defines their meaning. */
  readonly routes?: readonly RouteConfig[];
  /** Only with `routes`. PEM files on the proxy's host, chosen by SNI. The first is the default. */
  readonly certificates?: readonly { readonly file: string; readonly hosts?: readonly string[] }[];
};

export type RouteConfig = {
  readonly host?: string;
  readonly path?: string;
  readonly cluster: string;
  /** The node gets the request without `path`. */
  readonly stripPrefix?: true;
};

/** Text that is refused if `problemOf` returns a message. */
function checkedText(problemOf: (text: string) => string | null) {
  return z.string().superRefine((text, context) => {
    const message = problemOf(text);
    if (message !== null) context.addIssue({ code: "custom", message });
  });
}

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

const route = z.strictObject({
  host: host.optional().describe("Host name, such as shop.example.com or *.example.com. Default: any host"),
  path: checkedText(pathProblem)
    .optional()
    .describe("Path prefix of whole segments, such as /api. Default: any path"),
  cluster: z.string().describe("The HTTP cluster to route to"),
  strip_prefix: z
    .boolean()
    .optional()
    .describe(
      "Removes path from the request, so that /api/orders reaches the node as /orders. Default: false",
    ),
});

const certificateFile = z
  .string()
  .regex(CERTIFICATE_PATH, "is not a valid certificate path: use an absolute path without control characters")
  .describe("PEM file with the certificate, its chain and its key, on the proxy's host");

const certificate = z.union(
  [
    certificateFile.transform((file) => ({ file, hosts: undefined })),
    z.strictObject({
      file: certificateFile,
      hosts: oneOrMore(host)
        .optional()
        .describe("The names in the certificate. Required if there are several certificates"),
    }),
  ],
  { error: "expected the path of a PEM file, or a mapping with file and hosts" },
);

export const frontendBind = oneOrMore(
  z.union([line.min(1), z.int().min(1).max(65_535)], {
    error: "expected a port, or an address in HAProxy bind syntax",
  }),
)
  .transform((binds) => binds.map((bind) => (typeof bind === "number" ? `:${bind}` : bind)))
  .describe("Listen address of the proxy, such as :80 or 127.0.0.1:8080");

const frontendShape = z.strictObject({
  bind: frontendBind,
  options: lines.prefault([]).describe("Extra directives for the frontend"),
  cluster: z
    .string()
    .optional()
    .describe(
      "The cluster to route to. Default: the cluster with the frontend's name. With routes: the cluster for requests that match no route",
    ),
  role: z
    .enum(["primary", "replica"])
    .optional()
    .describe("Redis: route only to nodes that currently have this role"),
  routes: z
    .array(route)
    .min(1, "is empty: add a route, or remove the key")
    .optional()
    .describe("Routes HTTP requests to clusters by host and path"),
  certificates: z
    .array(certificate)
    .min(1, "is empty: add a certificate, or remove the key")
    .optional()
    .describe("With routes: TLS certificates, chosen by SNI. The first is the default"),
});

type FrontendInput = z.output<typeof frontendShape>;

export const frontendSchema = frontendShape.superRefine((value, context) => {
  const report = (path: readonly (string | number)[], message: string): void =>
    context.addIssue({ code: "custom", path: [...path], message });
  const { routes, certificates = [], cluster } = value;
  if (routes === undefined) {
    if (certificates.length > 0)
      report(
        ["certificates"],
        'applies only to a frontend with routes: add routes, or use "ssl crt FILE" in bind',
      );
    return;
  }
  if (value.role !== undefined)
    report(["role"], "cannot be combined with routes, which are for HTTP: remove it");
  if (certificates.length > 0 && value.bind.some((text) => /\scrt(-list)?\s/.test(text)))
    report(["bind"], 'cannot have "crt" together with certificates: move the file to certificates');

  const firstByMatch = new Map<string, number>();
  for (const [index, each] of routes.entries()) {
    const { host, path } = normalRoute(toRoute(each));
    if (each.strip_prefix === true && path === "")
      report(
        ["routes", index, "strip_prefix"],
        "has no prefix to strip: give the route a path such as /api, or remove strip_prefix",
      );
    const match = `${host === "" ? "any host" : host} and ${path === "" ? "any path" : path}`;
    const first = firstByMatch.get(match);
    if (first !== undefined)
      report(
        ["routes", index],
        `conflicts with routes[${first}]: both match ${match}; remove one, or change its host or path`,
      );
    else if (host === "" && path === "" && cluster !== undefined)
      report(
        ["routes", index],
        `conflicts with the default cluster "${cluster}": both match ${match}; remove one`,
      );
    firstByMatch.set(match, first ?? index);
  }

  const [files, names] = [new Set<string>(), new Set<string>()];
  for (const [index, { file, hosts = [] }] of certificates.entries()) {
    if (files.has(file)) report(["certificates", index], `lists ${file} again: remove it`);
    files.add(file);
    // nginx cannot read the names from the files. Requiring them everywhere keeps a frontend valid for every proxy.
    if (certificates.length > 1 && hosts.length === 0)
      report(
        ["certificates", index],
        `needs hosts, because there are several certificates: use { file: ${file}, hosts: [NAME] } with the names in that certificate`,
      );
    for (const name of hosts.map(normalHost)) {
      if (names.has(name))
        report(["certificates", index, "hosts"], `lists ${name} again: give each host one certificate`);
      names.add(name);
    }
  }
});

export function toFrontend({
  bind,
  options,
  cluster,
  role,
  routes,
  certificates,
}: FrontendInput): FrontendConfig {
  return withoutUnset({
    bind,
    options,
    cluster,
    role,
    routes: routes?.map(toRoute),
    certificates: certificates?.map(withoutUnset),
  });
}

function toRoute({ strip_prefix, ...rest }: z.output<typeof route>): RouteConfig {
  return { ...withoutUnset(rest), ...(strip_prefix === true && { stripPrefix: true }) };
}

type WithoutUnset<Value> = {
  [Key in keyof Value as undefined extends Value[Key] ? never : Key]: Value[Key];
} & {
  [Key in keyof Value as undefined extends Value[Key] ? Key : never]?: Exclude<Value[Key], undefined>;
};

/** The stored configuration has no key for an absent setting. */
function withoutUnset<Value extends object>(value: Value): WithoutUnset<Value> {
  return Object.fromEntries(
    Object.entries(value).filter(([, item]) => item !== undefined),
  ) as WithoutUnset<Value>;
}
