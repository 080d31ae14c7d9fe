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

/** Who may use a certificate. */
export type Holders = {
  /** Null for a CA, or without a valid clusterduck identity. In a shared certificate, the first holder. */
  readonly identity: TlsIdentity | null;
  /** The names of all holders. Coordinators can share a certificate, and so can agents. */
  readonly names: readonly string[];
  /** Why a certificate with several identities is invalid. */
  readonly conflict?: string;
};

/** Identities may differ only in their names, so that a holder cannot choose its permissions. */
export function holdersOf(uris: readonly string[]): Holders {
  const listed = [...new Set(uris.filter((uri) => uri.startsWith(SCHEME)))];
  const identities = listed.flatMap((uri) => parseIdentityUri(uri) ?? []);
  const conflict = listed.length > 1 ? conflictOf(listed, identities) : null;
  if (conflict !== null) return { identity: null, names: [], conflict };
  return { identity: identities[0] ?? null, names: identities.map(({ name }) => name) };
}

function conflictOf(uris: readonly string[], identities: readonly TlsIdentity[]): string | null {
  const [first, ...others] = identities;
  const malformed = uris.find((uri) => parseIdentityUri(uri) === null);
  if (first === undefined || malformed !== undefined)
    return `has the malformed identity ${JSON.stringify(malformed)}`;
  const other = others.find((each) => identityUri({ ...each, name: first.name }) !== identityUri(first));
  if (other === undefined)
    return first.role === "member" || first.role === "agent" ? null : `names several ${first.role}s`;
  const mixed =
    other.role !== first.role ? "roles" : other.cluster !== first.cluster ? "installations" : "permissions";
  return `mixes ${mixed}: ${identityUri(first)} and ${identityUri(other)}`;
}

/** The identity of the holder that calls itself `name`. Null if a shared certificate does not list that name. */
export function identityAs({ identity, names }: Holders, name: string | undefined): TlsIdentity | null {
  if (identity === null || names.length === 1 || name === undefined) return identity;
  return names.includes(name) ? { ...identity, name } : null;
}

/** Formats all holders for messages: `agent "a1"`, or `agents "a1", "a2"`. */
export function describeHolders(role: TlsRole, names: readonly string[]): string {
  return `${role}${names.length > 1 ? "s" : ""} ${names.map((name) => `"${name}"`).join(", ")}`;
}

/** Formats an identity for messages: `agent "a1"`. */
export function describeIdentity({ role, name }: Pick<TlsIdentity, "role" | "name">): string {
  return `${role} "${name}"`;
}
