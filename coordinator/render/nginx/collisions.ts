/** Prevents generated names in an nginx main file from colliding with each other or with the user's. */
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import {
  directivesOf,
  isCatchAll,
  serverNamesOf,
} from "../../../common/config/proxies/lines/nginx-directives.js";
import { uniqueNames } from "../unique-names.js";
import { userLinesOf } from "../balancer-view.js";
import { mayContain } from "./lines.js";
import type { Frontend } from "./server-blocks.js";
import type { Upstream } from "./upstream.js";

type Blocks = { readonly upstreams: readonly Upstream[]; readonly frontends: readonly Frontend[] };

/**
 * Renames upstreams whose name is taken; nginx ignores case there. Puts frontends without a `server_name` first, because
 * the first server of an address gets the requests that match no name.
 */
export function arrangeBlocks(balancer: BalancerConfig, { upstreams, frontends }: Blocks): Blocks {
  const declared = directivesOf(balancer.defaultsOptions).flatMap(([directive, name = ""]) =>
    directive === "upstream" ? name : [],
  );
  // The http and stream blocks have separate upstreams.
  const renamed = new Map(
    [false, true].flatMap((isStream) => {
      const group = upstreams.filter(({ protocol }) => (protocol === "tcp") === isStream);
      const wanted = group.map(({ name }) => name);
      const names = uniqueNames(wanted, isStream ? [] : declared, (name) => name.toLowerCase());
      return group.map(
        (upstream, at) => [upstream, { ...upstream, name: names[at] ?? upstream.name }] as const,
      );
    }),
  );
  const withRenamed = <Owner extends { readonly upstream: Upstream }>(owner: Owner): Owner => ({
    ...owner,
    upstream: renamed.get(owner.upstream) ?? owner.upstream,
  });
  return {
    upstreams: upstreams.map((upstream) => renamed.get(upstream) ?? upstream),
    frontends: frontends
      .map(withRenamed)
      .map(({ routing, ...frontend }): Frontend =>
        routing === undefined
          ? frontend
          : { ...frontend, routing: { ...routing, targets: routing.targets.map(withRenamed) } },
      )
      .sort((a, b) => Number(isCatchAll(b.options)) - Number(isCatchAll(a.options))),
  };
}

const GENERATED_NAME = /\$duck_\w+|(?<=\s)@\w+/g;

/** Renames our variables and named locations where the user's lines define the same ones. */
export function avoidUserNames(lines: readonly string[], balancer: BalancerConfig): readonly string[] {
  const userLines = userLinesOf(balancer);
  const defined = new Set(directivesOf(userLines).flatMap(definedBy));
  if (defined.size === 0) return lines;
  const custom = new Set(userLines.map((line) => line.trim()));
  const freeName = (name: string): string => (defined.has(name) ? freeName(`${name}_`) : name);
  return lines.map((line) => (custom.has(line.trim()) ? line : line.replaceAll(GENERATED_NAME, freeName)));
}

/** The variable or named location that a directive defines. Only variable names ignore case. */
function definedBy([directive = "", ...values]: readonly string[]): readonly string[] {
  if (directive === "location") return values;
  const variables = values.map((value) => value.toLowerCase());
  if (["set", "auth_request_set"].includes(directive)) return variables.slice(0, 1);
  return ["map", "geo", "split_clients"].includes(directive) ? variables.slice(-1) : [];
}

/** Removes repeated socket options, which nginx accepts on only one `listen` of an address. */
export function withSocketOptionsOnce(lines: readonly string[]): readonly string[] {
  const seen = new Set<string>();
  return lines.map((line) => {
    const address = /^\s*listen (\S+) ipv6only=off\b/.exec(line)?.[1];
    if (address === undefined) return line;
    if (seen.has(address)) return line.replace(" ipv6only=off", "");
    seen.add(address);
    return line;
  });
}

/** The longest name that fits nginx's usual hash bucket of 64 bytes. */
const SERVER_NAME_LENGTH_MAX = 46;

/** For the `http` block: a bucket size that fits any host name, if a frontend has a long one. */
export function serverNameSettings(
  frontends: readonly Frontend[],
  defaults: readonly string[],
): readonly string[] {
  if (mayContain(defaults, /\bserver_names_hash_bucket_size\s/)) return [];
  const names = frontends.flatMap(({ options, routing }) => [
    ...(serverNamesOf(options) ?? []),
    ...(routing?.certificates ?? []).flatMap(({ hosts = [] }) => hosts),
  ]);
  const hasLongName = names.some((name) => !name.startsWith("~") && name.length > SERVER_NAME_LENGTH_MAX);
  return hasLongName ? ["server_names_hash_bucket_size 512;"] : [];
}
