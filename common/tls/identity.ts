import { tryOr } from "../errors.js";
import { ROLES } from "../auth/roles.js";
import type { Grant } from "../auth/roles.js";

/**
 * Certificate roles: a coordinator (`member`), an agent, an operator or tool (`client`), or an Envoy that subscribes to
 * the configuration of the named load balancer.
 */
export const TLS_ROLES = ["member", "agent", "client", "balancer"] as const;
export type TlsRole = (typeof TLS_ROLES)[number];

/** The identity in a certificate, stored as a URI subject alternative name. */
export type TlsIdentity = {
  readonly role: TlsRole;
  /** A coordinator or agent id, a client's name, or a load balancer's name. */
  readonly name: string;
  /** The installation's name, chosen when its CA was created. Not a cluster of nodes. */
  readonly cluster: string;
  /** Restricts a client's permissions, or the clusters that an agent may see. */
  readonly grant?: Grant;
};

const SCHEME = "clusterduck://";
/** Allows every coordinator and agent id. */
const TLS_NAME = /^[A-Za-z0-9_][A-Za-z0-9_.:@-]{0,127}$/;
const TIER_NAME = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;

export function isTlsName(name: string): boolean {
  return TLS_NAME.test(name);
}

/** Whether this is a valid installation name. It must be usable as the host part of a URI. */
export function isTierName(name: string): boolean {
  return TIER_NAME.test(name);
}

export function isTlsRole(text: string): text is TlsRole {
  return TLS_ROLES.some((role) => role === text);
}

/**
 * Returns `clusterduck://prod/member/c1` or `clusterduck://prod/client/alice?role=viewer&cluster=web`. Older versions
 * without roles reject the second form, so they never grant more than intended.
 */
export function identityUri({ role, name, cluster, grant }: TlsIdentity): string {
  const uri = `${SCHEME}${cluster}/${role}/${encodeURIComponent(name)}`;
  if (grant === undefined) return uri;
  const clusters = (grant.clusters ?? []).map((each) => `&cluster=${encodeURIComponent(each)}`);
  return `${uri}?role=${grant.role}${clusters.join("")}`;
}

/** Parses an identity URI. Null for anything but the exact output of `identityUri`. */
export function parseIdentityUri(uri: string): TlsIdentity | null {
  if (!uri.startsWith(SCHEME)) return null;
  const [path = "", query] = uri.slice(SCHEME.length).split("?");
  const [cluster = "", role = "", encoded = "", ...rest] = path.split("/");
  if (rest.length > 0 || !isTierName(cluster) || !isTlsRole(role)) return null;
  const name = tryOr(() => decodeURIComponent(encoded), null);
  if (name === null || !isTlsName(name)) return null;
  const grant = query === undefined ? undefined : parseGrant(query);
  if (grant === null || (grant !== undefined && !isGrantAllowed(role, grant))) return null;
  const identity = { role, name, cluster, ...(grant === undefined ? {} : { grant }) };
  return identityUri(identity) === uri ? identity : null;
}

/** An agent's grant can only restrict the clusters that it sees. */
function isGrantAllowed(role: TlsRole, grant: Grant): boolean {
  return role === "client" || (role === "agent" && grant.role === "viewer" && grant.clusters !== null);
}

function parseGrant(query: string): Grant | null {
  const params = new URLSearchParams(query);
  const role = ROLES.find((each) => each === params.get("role"));
  const clusters = params.getAll("cluster");
  return role === undefined ? null : { role, clusters: clusters.length === 0 ? null : clusters };
}

/** The identity in a certificate's URIs. Null unless there is exactly one, so that a holder cannot choose. */
export function identityOfUris(uris: readonly string[]): TlsIdentity | null {
  const identityUris = uris.filter((uri) => uri.startsWith(SCHEME));
  const [only] = identityUris;
  return only === undefined || identityUris.length > 1 ? null : parseIdentityUri(only);
}

/** Formats an identity for messages: `agent "a1"`. */
export function describeIdentity({ role, name }: Pick<TlsIdentity, "role" | "name">): string {
  return `${role} "${name}"`;
}
