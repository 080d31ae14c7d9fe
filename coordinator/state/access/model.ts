/** The stored records of tokens, agent certificates and the audit log. The rules in ../model.ts apply. */
import type { Grant } from "../../../common/auth/roles.js";

/** An access token. Only the hash of its secret is stored, so reading the state grants no access. */
export type AccessTokenRecord = Grant & {
  readonly id: string;
  /** The token's purpose or owner. */
  readonly name: string;
  /** SHA-256, hexadecimal. */
  readonly hash: string;
  readonly by: string;
  readonly madeAtMs: number;
  readonly expiresAtMs: number;
  readonly revokedAtMs: number | null;
};

export type AuditRecord = {
  readonly index: number;
  readonly atMs: number;
  /** The caller's identity and address. */
  readonly by: string;
  /** The action, such as "remove node web/10.0.0.1:80". */
  readonly what: string;
  /** The reason that the caller gave, or why the request was rejected. */
  readonly why: string;
  readonly isRefused: boolean;
  /** How often this happened within a minute. */
  readonly count: number;
};

/** An agent's self-signed certificate. */
export type AgentCertificate = {
  /** SHA-256 of the whole certificate, hexadecimal. */
  readonly fingerprint: string;
  readonly endsAtMs: number;
  /** The agent joined with the shared token, which may therefore register its name again. */
  readonly isFromSharedToken?: true;
};

/** The metadata of a join token. The token itself is not stored. */
export type JoinTokenRecord = {
  readonly id: string;
  /** The coordinator that may join with it. Empty in a token for agents. */
  readonly coordinatorId: string;
  /** In a token for agents: the pattern of their names, how many may join, and how many have joined. */
  readonly agents?: { readonly names: string; readonly uses: number; readonly used: number };
  readonly by: string;
  readonly madeAtMs: number;
  readonly expiresAtMs: number;
  /** When and how the token was used up or revoked. Null until then. */
  readonly end: { readonly kind: "used" | "revoked"; readonly atMs: number; readonly by: string } | null;
};
