import { X509Certificate } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { TLSSocket } from "node:tls";
import { GUEST_GRANT } from "../../../common/auth/roles.js";
import type { Caller } from "../../../common/auth/roles.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { authorise } from "../../../common/grpc/authorise.js";
import { bearerToken, callerWithoutToken } from "../../../common/grpc/caller.js";
import type { TokenAuthenticator } from "../../../common/grpc/caller.js";
import { readCertificate } from "../../../common/tls/certificate.js";
import type { TlsIdentity } from "../../../common/tls/identity.js";
import type { TlsSource } from "../../../common/tls/source.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Replica } from "../../replica/replica.js";
import { hostOf } from "./allowances.js";
import type { Allowances } from "./allowances.js";
import { Attempts } from "./attempts.js";
import type { AuditNotes } from "./audit-notes.js";
import { byOf } from "./guard.js";
import { refusalOf } from "./needs.js";
import { ensureTierSecret } from "../../members/tier-secret.js";
import { callerOfSession } from "./sessions.js";
import type { Sessions } from "./sessions.js";
import type { Stays } from "./stays.js";
import { callerOfToken, readToken } from "./tokens.js";

/** Who an HTTP request is, and what that caller may. */
export interface Access {
  /**
   * By its access token, its session, or its certificate; else a guest on loopback.
   * @throws ClusterduckError UNAUTHENTICATED for a token that lets nobody in, and beyond loopback for whoever has nothing.
   */
  callerOf(request: IncomingMessage): Caller;
  /** Null: it may. `cluster` empty: the whole tier; null: what the caller may see. */
  refusalOf(caller: Caller, method: ControlMethod, cluster: string | null): ClusterduckError | null;
  /**
   * Signs in with a code of `duckctl dashboard` or an access token. `cookie` is the whole Set-Cookie header.
   * @throws ClusterduckError UNAUTHENTICATED; OVERLOADED after too many attempts.
   */
  signIn(
    request: IncomingMessage,
    code: string,
  ): Promise<{ readonly caller: Caller; readonly cookie: string }>;
  /** The session ends at all coordinators. */
  signOut(request: IncomingMessage): Promise<{ readonly cookie: string }>;
  readonly allowances: Allowances;
  readonly stays: Stays;
  /** For what the HTTP side refuses by itself, such as a foreign Origin. */
  noteRefusal(refusal: {
    readonly who: string;
    readonly from: string;
    readonly what: string;
    readonly why: string;
  }): void;
}

export type AccessOptions = {
  readonly id: string;
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly sessions: Sessions;
  readonly notes: AuditNotes;
  readonly allowances: Allowances;
  readonly stays: Stays;
  readonly clock: Clock;
  /** Of the whole coordinator; null: none. */
  readonly tls: TlsSource | null;
};

const GONE = "Max-Age=0";

/** Reads access tokens; those that let nobody in are in the audit trail. */
export function tokenReader({
  replica,
  notes,
  clock,
}: Pick<AccessOptions, "replica" | "notes" | "clock">): TokenAuthenticator {
  return (token, from) => {
    try {
      return callerOfToken(readToken(replica.state, token, clock.wallMs()));
    } catch (thrown) {
      notes.add({
        by: byOf({ name: "unknown", from }),
        what: "authenticate with an access token",
        why: messageOf(thrown),
        isRefused: true,
      });
      throw thrown;
    }
  };
}

export function createAccess(options: AccessOptions): Access {
  const { id, replica, sessions, notes, allowances, stays, clock, tls } = options;
  const read = tokenReader(options);
  const attempts = new Attempts(clock);
  const cookie = (value: string, age: string): string =>
    `${sessions.cookieName}=${value}; Path=/; Secure; HttpOnly; SameSite=Strict; ${age}`;
  const sessionOf = (request: IncomingMessage) => {
    const value = cookieOf(request, sessions.cookieName);
    return value === null ? null : sessions.read(value);
  };
  const noteRefusal: Access["noteRefusal"] = ({ who, from, what, why }) =>
    notes.add({ by: byOf({ name: who, from }), what, why, isRefused: true });

  return {
    allowances,
    stays,
    noteRefusal,
    refusalOf: (caller, method, cluster) => refusalOf(caller, method, cluster),

    callerOf: (request) => {
      const from = addressOf(request);
      const token = bearerToken(request.headers.authorization);
      if (token !== null) return { ...read(token, from), from };
      const session = sessionOf(request);
      if (session !== null) return { ...callerOfSession(session), from };
      const isStale = cookieOf(request, sessions.cookieName) !== null;
      if (isStale)
        noteRefusal({
          who: "unknown session",
          from,
          what: "use a session",
          why: "the session has expired or is invalid",
        });
      if (!(request.socket instanceof TLSSocket)) return { ...GUEST_GRANT, name: "guest", from };
      const identity = identityOf(request.socket);
      const complaint = tls === null || identity === null ? null : complaintOf(identity, tls);
      if (identity !== null && complaint === null)
        return callerWithoutToken("tls", identity, { from, user: "" });
      const why = complaint === null ? "" : `, and the client certificate was rejected: ${complaint}`;
      throw new ClusterduckError(
        "UNAUTHENTICATED",
        isStale
          ? "The session has expired or was revoked: sign in again"
          : `Authentication is required${why}`,
        {
          hint: "Sign in with duckctl dashboard, or create an access token: duckctl access create NAME --role viewer",
        },
      );
    },

    signIn: async (request, code) => {
      const from = addressOf(request);
      // Sessions are signed with the tier's secret. Without a leader a coordinator's own does, for itself.
      await ensureTierSecret(replica, id);
      try {
        const words = sessions.begin(code);
        notes.add({
          by: byOf({ name: words.name, from }),
          what: `sign in as ${words.id}`,
          why: "",
          isRefused: false,
        });
        const seconds = Math.floor((words.untilMs - clock.wallMs()) / 1_000);
        return {
          caller: { ...callerOfSession(words), from },
          cookie: cookie(sessions.write(words), `Max-Age=${seconds}`),
        };
      } catch (thrown) {
        // Whoever has a code that works gets in, however many others of the same host have none.
        attempts.assertMayTry(hostOf(from));
        attempts.failed(hostOf(from));
        noteRefusal({ who: "unknown", from, what: "sign in", why: messageOf(thrown) });
        throw thrown;
      }
    },

    signOut: async (request) => {
      const session = sessionOf(request);
      if (session !== null) {
        const by = `api:${byOf({ name: session.name, from: addressOf(request) })}`;
        await replica.propose({ type: "revokeAccess", id: session.id }, by);
      }
      return { cookie: cookie("", GONE) };
    },
  };
}

/** Whose certificates let in here is as over gRPC: an agent's, a coordinator's or a proxy's is for its own work. */
function complaintOf(caller: TlsIdentity, tls: TlsSource): string | null {
  const own = tls.material.identity;
  const callers = ["client"] as const;
  const { typeName: service } = ControlService;
  return authorise({ service, callers, isForSelf: false, caller, own })?.message ?? null;
}

function addressOf({ socket }: IncomingMessage): string {
  return `${socket.remoteAddress ?? "unknown"}:${socket.remotePort ?? 0}`;
}

/** Null: no certificate of ours. */
function identityOf(socket: TLSSocket) {
  const { raw } = socket.getPeerCertificate() as { readonly raw?: Buffer };
  return raw === undefined || !socket.authorized ? null : readCertificate(new X509Certificate(raw)).identity;
}

function cookieOf({ headers }: IncomingMessage, name: string): string | null {
  const parts = (headers.cookie ?? "").split(";").map((part) => part.trim());
  return parts.find((part) => part.startsWith(`${name}=`))?.slice(name.length + 1) ?? null;
}
