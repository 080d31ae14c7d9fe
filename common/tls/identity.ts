import { ROLES } from "../auth/roles.js";
import type { Grant } from "../auth/roles.js";

/**
 * What the holder of a certificate may do: vote in the tier, report as an agent, ask and tell as an operator, or
 * subscribe as an Envoy to the configuration of the balancer that it names.
 */
export const TLS_ROLES = ["member", "agent", "client", "balancer"] as const;
export type TlsRole = (typeof TLS_ROLES)[number];

/** Who a certificate says that its holder is. */
export type TlsIdentity = {
  readonly role: TlsRole;
  /** A coordinator's or an agent's id; a person's or a tool's name for clients; a balancer's name for its proxies. */
  readonly name: string;
  /** The tier, as it was named when its certificate authority was made. */
  readonly cluster: string;
  /** For clients that may not do everything, and agents that may not know everything. */
  readonly grant?: Grant;
};

const SCHEME = "clusterduck://";
/** As wide as the ids of coordinators and agents. */
const TLS_NAME = /^[A-Za-z0-9_][A-Za-z0-9_.:@-]{0,127}$/;
const TIER_NAME = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;

export function isTlsName(name: string): boolean {
  return TLS_NAME.test(name);
}

/** Whether a tier can have this name: it becomes the host part of a URI. */
export function isTierName(name: string): boolean {
  return TIER_NAME.test(name);
}

export function isTlsRole(word: string): word is TlsRole {
  return TLS_ROLES.some((role) => role === word);
}

/**
 * The form in which an identity stands among a certificate's names: `clusterduck://prod/member/c1`, or
 * `clusterduck://prod/client/alice?role=viewer&cluster=web`. Programs from before there were roles take the latter for
 * nobody's, and so let nobody do more than was meant.
 */
export function identityUri({ role, name, cluster, grant }: TlsIdentity): string {
  const uri = `${SCHEME}${cluster}/${role}/${encodeURIComponent(name)}`;
  if (grant === undefined) return uri;
  const clusters = (grant.clusters ?? []).map((each) => `&cluster=${encodeURIComponent(each)}`);
  return `${uri}?role=${grant.role}${clusters.join("")}`;
}

/** Null for anything that `identityUri` does not make: an identity is read exactly or not at all. */
export function parseIdentityUri(uri: string): TlsIdentity | null {
  if (!uri.startsWith(SCHEME)) return null;
  const [path = "", query] = uri.slice(SCHEME.length).split("?");
  const [cluster = "", role = "", encoded = "", ...rest] = path.split("/");
  if (rest.length > 0 || !isTierName(cluster) || !isTlsRole(role)) return null;
  const name = decode(encoded);
  if (name === null || !isTlsName(name)) return null;
  const grant = query === undefined ? undefined : parseGrant(query);
  if (grant === null || (grant !== undefined && !mayBeLimited(role, grant))) return null;
  const identity = { role, name, cluster, ...(grant === undefined ? {} : { grant }) };
  return identityUri(identity) === uri ? identity : null;
}

/** An agent's certificate limits what it knows of, and says nothing of what it does. */
function mayBeLimited(role: TlsRole, grant: Grant): boolean {
  return role === "client" || (role === "agent" && grant.role === "viewer" && grant.clusters !== null);
}

function parseGrant(query: string): Grant | null {
  const words = new URLSearchParams(query);
  const role = ROLES.find((each) => each === words.get("role"));
  const clusters = words.getAll("cluster");
  return role === undefined ? null : { role, clusters: clusters.length === 0 ? null : clusters };
}

/** Of all URIs of a certificate. Two identities are none: nobody may choose who to be. */
export function identityOfUris(uris: readonly string[]): TlsIdentity | null {
  const ours = uris.filter((uri) => uri.startsWith(SCHEME));
  const [only] = ours;
  return only === undefined || ours.length > 1 ? null : parseIdentityUri(only);
}

/** `agent "a1"` */
export function describeIdentity({ role, name }: Pick<TlsIdentity, "role" | "name">): string {
  return `${role} "${name}"`;
}

function decode(text: string): string | null {
  try {
    return decodeURIComponent(text);
  } catch {
    return null;
  }
}
