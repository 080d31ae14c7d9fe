/** Tests whether each server could log in to every other as its replica, because any of them can become the primary. */
import { messageOf } from "../../../common/errors.js";
import { isDenied } from "../client/acl-probe.js";
import type { Permissions } from "../client/acl-probe.js";
import { isSameRedisUser } from "../../../common/redis/endpoint.js";
import type { InfoFields } from "../../../common/redis/info-text.js";
import type { RedisEndpoint } from "../../../common/redis/resp/connection.js";
import { isLoginRejection, withConnection } from "./connection.js";
import type { ConnectionLimits } from "./connection.js";

export type ReplicationLogin =
  | { readonly kind: "accepted" | "unverified" }
  | { readonly kind: "rejected"; readonly rejections: readonly Rejection[] };

/** `user` is null for a login without a password. */
type Rejection = { readonly peer: string; readonly user: string | null; readonly error: string };
type Attempt = Rejection | "accepted" | "unverified";
type Login = Pick<RedisEndpoint, "username" | "passwords">;
type Options = ConnectionLimits & { readonly isReadOnly?: boolean };

type Server = {
  readonly addr: string;
  readonly info: InfoFields;
  readonly rights: Permissions;
  readonly settings: { readonly masteruser?: string; readonly masterauth?: string };
  readonly endpoint: RedisEndpoint;
  /** The password that the server accepted. Undefined if it needs none. */
  readonly password: string | undefined;
};

/** Equal credentials are tried once on each server, so a uniform cluster needs one connection per server. */
export function replicationLoginTester(
  servers: readonly Server[],
  options: Options,
): (own: Server) => Promise<ReplicationLogin> {
  const attempts = new Map<string, Promise<Attempt>>();
  const tryOnce = (peer: Server, login: Login): Promise<Attempt> => {
    const key = JSON.stringify([peer.addr, login]);
    const attempt = attempts.get(key) ?? tryLogin(peer, login, options);
    attempts.set(key, attempt);
    return attempt;
  };
  return async (own) => {
    const peers = servers.filter((other) => other !== own);
    const isKnown = own.settings.masterauth !== undefined;
    if (peers.length === 0) return { kind: "unverified" };
    if (!isKnown && own.info.get("master_link_status") === "up") return { kind: "accepted" };
    if (!isKnown && options.isReadOnly === true) return { kind: "unverified" };
    const results = await Promise.all(peers.map((peer) => tryOnce(peer, loginOf(own, peer))));
    const rejections = results.filter((result) => typeof result !== "string");
    if (isKnown && rejections.length > 0) return { kind: "rejected", rejections };
    return { kind: results.every((result) => result === "accepted") ? "accepted" : "unverified" };
  };
}

/** The credentials that a server would use as a replica of `peer`. */
function loginOf({ settings, endpoint, rights }: Server, peer: Server): Login {
  const { masteruser = "", masterauth } = settings;
  // A failover sets masterauth to the health check's password, unless the operator has set another one.
  const isManaged =
    masterauth !== undefined &&
    (masterauth === "" || endpoint.passwords.includes(masterauth)) &&
    !isDenied(rights["CONFIG SET"]);
  if (!isManaged || peer.password === undefined)
    return { username: masteruser || undefined, passwords: masterauth ? [masterauth] : [] };
  return masterauth === "" || isSameRedisUser(masteruser, endpoint.username)
    ? { username: endpoint.username, passwords: [peer.password] }
    : { username: masteruser || undefined, passwords: endpoint.passwords };
}

async function tryLogin(peer: Server, login: Login, options: Options): Promise<Attempt> {
  const user = login.passwords.length > 0 ? (login.username ?? "default") : null;
  const rejected = (error: string): Rejection => ({ peer: peer.addr, user, error });
  try {
    const endpoint = { ...peer.endpoint, ...login, database: 0, isBrief: true };
    return await withConnection(endpoint, options, async (connection) => {
      // A replica gives up when AUTH fails, even if the primary needs no password.
      if (login.passwords.length > 0 && connection.password === undefined)
        return rejected("masterauth is set, but no password is required");
      // Without arguments REPLCONF does nothing. PSYNC has no harmless form.
      await connection.send(options.isReadOnly === true ? "PING" : "REPLCONF", []);
      return "accepted";
    });
  } catch (thrown) {
    // Redis checks the login and the ACL before it reports that it has no data to serve.
    if (/^(MASTERDOWN|LOADING)/.test(messageOf(thrown))) return "accepted";
    return isLoginRejection(thrown) ? rejected(messageOf(thrown)) : "unverified";
  }
}
