import { X509Certificate } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { TLSSocket } from "node:tls";
import { GUEST_GRANT } from "../../../common/auth/roles.js";
import type { Caller } from "../../../common/auth/roles.js";
import type { Clock } from "../../../common/async/clock.js";
import { FailureLimiter } from "../../../common/auth/failure-limiter.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { authorise } from "../../../common/grpc/authorise.js";
import { bearerToken, callerWithoutToken } from "../../../common/grpc/caller.js";
import type { TokenAuthenticator } from "../../../common/grpc/caller.js";
import { peerIpOf } from "../../../common/net/dual-stack.js";
import { readCertificate } from "../../../common/tls/certificate.js";
import type { TlsIdentity } from "../../../common/tls/identity.js";
import type { TlsSource } from "../../../common/tls/source.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Replica } from "../../replica/replica.js";
import { METHOD_TABLE } from "../method-table.js";
import { hostOf } from "./rate-limiter.js";
import type { CallerRateLimiter } from "./rate-limiter.js";
import type { AuditNotes } from "./audit-notes.js";
import { auditCallerOf, refusalNote, usageNote } from "./audit-notes.js";
import { authorizationError } from "./authorization.js";
import { ensureTierSecret } from "../../members/credentials/tier-secret.js";
import { callerOfSession } from "./sessions.js";
import type { Sessions } from "./sessions.js";
import type { CredentialWatcher } from "./credential-watcher.js";
import type { TokenFiles } from "./token-files.js";
import { callerOfAdminToken, callerOfToken, verifyAccessToken } from "./tokens.js";

/** Authentication and authorization of HTTP requests. */
export interface HttpAuth {
  /**
   * Authenticates by access token, then session cookie, then client certificate. Without any of them, a caller on plain
   * HTTP (loopback only) is a guest.
   * @throws ClusterduckError UNAUTHENTICATED for an invalid token, or for a TLS request without valid credentials.
   */
  authenticate(request: IncomingMessage): Caller;
  /**
   * Authorizes a request as far as possible before its body is read. Denials are recorded in the audit log.
   * @param subject What the request refers to, for the audit log. May be empty.
   * @param cluster The requested cluster. Empty means all that the caller may see.
   * @throws ClusterduckError UNAUTHENTICATED, PERMISSION_DENIED
   */
  authorize(request: IncomingMessage, method: ControlMethod, subject: string, cluster?: string): Caller;
  /**
   * Signs in with a code from `duckctl dashboard` or an access token. `cookie` is the whole Set-Cookie header.
   * @throws ClusterduckError UNAUTHENTICATED; OVERLOADED after too many failed attempts.
   */
  signIn(
    request: IncomingMessage,
    code: string,
  ): Promise<{ readonly caller: Caller; readonly cookie: string }>;
  /** Revokes the session on all coordinators. */
  signOut(request: IncomingMessage): Promise<{ readonly cookie: string }>;
  readonly rateLimiter: CallerRateLimiter;
  readonly credentialWatcher: CredentialWatcher;
  /** For the requests that the HTTP layer denies itself, for example because of a foreign Origin. */
  readonly notes: AuditNotes;
}

export type HttpAuthOptions = {
  readonly id: string;
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly sessions: Sessions;
  readonly notes: AuditNotes;
  readonly rateLimiter: CallerRateLimiter;
  readonly credentialWatcher: CredentialWatcher;
  readonly clock: Clock;
  readonly tokenFiles?: TokenFiles;
  /** The coordinator's own TLS material. Null if TLS is not configured. */
  readonly tls: TlsSource | null;
};

const EXPIRE_COOKIE = "Max-Age=0";
/** A 128-bit code cannot be guessed, so these limits only keep the logs from flooding. */
const SIGN_IN_LIMITS = { perSource: 10, total: 200 };

/** Returns a function that authenticates access tokens and records failures in the audit log. */
export function tokenAuthenticator(
  options: Pick<HttpAuthOptions, "replica" | "notes" | "clock" | "tokenFiles">,
): TokenAuthenticator {
  const { replica, notes, clock, tokenFiles } = options;
  return (token, from) => {
    try {
      return (
        callerOfAdminToken(tokenFiles, token) ??
        callerOfToken(verifyAccessToken(replica.state, token, clock.wallMs()))
      );
    } catch (thrown) {
      notes.add(
        refusalNote({ name: "unknown", from }, "authenticate with an access token", messageOf(thrown)),
      );
      throw thrown;
    }
  };
}

export function createHttpAuth(options: HttpAuthOptions): HttpAuth {
  const { id, replica, sessions, notes, rateLimiter, credentialWatcher, clock, tls } = options;
  const authenticateToken = tokenAuthenticator(options);
  const failures = new FailureLimiter(SIGN_IN_LIMITS);
  const setCookieHeader = (value: string, age: string): string =>
    `${sessions.cookieName}=${value}; Path=/; Secure; HttpOnly; SameSite=Strict; ${age}`;
  const sessionOf = (request: IncomingMessage) => {
    const value = cookieOf(request, sessions.cookieName);
    return value === null ? null : sessions.decodeCookie(value);
  };

  const auth: HttpAuth = {
    rateLimiter,
    credentialWatcher,
    notes,

    authenticate: (request) => {
      const from = addressOf(request);
      const token = bearerToken(request.headers.authorization);
      if (token !== null) return { ...authenticateToken(token, from), from };
      const session = sessionOf(request);
      if (session !== null) return { ...callerOfSession(session), from };
      const hasStaleCookie = cookieOf(request, sessions.cookieName) !== null;
      if (hasStaleCookie)
        notes.add(
          refusalNote(
            { name: "unknown session", from },
            "use a session",
            "the session has expired or is invalid",
          ),
        );
      if (!(request.socket instanceof TLSSocket)) return { ...GUEST_GRANT, name: "guest", from };
      const identity = identityOf(request.socket);
      const rejection = tls === null || identity === null ? null : certificateRejection(identity, tls);
      if (identity !== null && rejection === null)
        return callerWithoutToken("tls", identity, { from, user: "" });
      const reason = rejection === null ? "" : `, and the client certificate was rejected: ${rejection}`;
      throw new ClusterduckError(
        "UNAUTHENTICATED",
        hasStaleCookie
          ? "The session has expired or was revoked: sign in again"
          : `Authentication is required${reason}`,
        {
          hint: "Sign in with duckctl dashboard, or create an access token: duckctl access create NAME --role viewer",
        },
      );
    },

    authorize: (request, method, subject, cluster = "") => {
      const who = auth.authenticate(request);
      const scope = METHOD_TABLE[method].scope === "tier" || cluster !== "" ? cluster : null;
      const denial = authorizationError(who, method, scope);
      if (denial === null) return who;
      notes.add(refusalNote(who, subject === "" ? method : `${method} ${subject}`, denial.message));
      throw denial;
    },

    signIn: async (request, code) => {
      const from = addressOf(request);
      // Sessions are signed with the shared secret. If no leader can create it, a local secret is used instead.
      await ensureTierSecret(replica, id);
      try {
        const claims = sessions.begin(code);
        notes.add(usageNote({ name: claims.name, from }, `sign in as ${claims.id}`));
        const seconds = Math.floor((claims.untilMs - clock.wallMs()) / 1_000);
        return {
          caller: { ...callerOfSession(claims), from },
          cookie: setCookieHeader(sessions.encodeCookie(claims), `Max-Age=${seconds}`),
        };
      } catch (thrown) {
        // The limit applies only after a failure, so other clients on the host cannot lock out a valid code.
        if (failures.waitMs(hostOf(from), clock.monotonicMs()) > 0)
          throw new ClusterduckError("OVERLOADED", "Too many failed sign-in attempts", {
            hint: "Try again in a minute",
          });
        failures.add(hostOf(from), clock.monotonicMs());
        notes.add(refusalNote({ name: "unknown", from }, "sign in", messageOf(thrown)));
        throw thrown;
      }
    },

    signOut: async (request) => {
      const session = sessionOf(request);
      if (session !== null) {
        const by = `api:${auditCallerOf({ name: session.name, from: addressOf(request) })}`;
        await replica.propose({ type: "revokeAccess", id: session.id }, by);
      }
      return { cookie: setCookieHeader("", EXPIRE_COOKIE) };
    },
  };
  return auth;
}

/** Why a client certificate is rejected, or null. Those of agents, coordinators and proxies grant no API access. */
function certificateRejection(caller: TlsIdentity, tls: TlsSource): string | null {
  const own = tls.material.identity;
  const allowedRoles = ["client"] as const;
  const { typeName: service } = ControlService;
  return authorise({ service, allowedRoles, isSelfCallable: false, caller, own })?.message ?? null;
}

function addressOf({ socket }: IncomingMessage): string {
  return `${peerIpOf(socket)}:${socket.remotePort ?? 0}`;
}

/** The identity in the peer's certificate. Null unless our CA signed that certificate. */
function identityOf(socket: TLSSocket) {
  const { raw } = socket.getPeerCertificate() as { readonly raw?: Buffer };
  return raw === undefined || !socket.authorized ? null : readCertificate(new X509Certificate(raw)).identity;
}

function cookieOf({ headers }: IncomingMessage, name: string): string | null {
  const parts = (headers.cookie ?? "").split(";").map((part) => part.trim());
  return parts.find((part) => part.startsWith(`${name}=`))?.slice(name.length + 1) ?? null;
}
