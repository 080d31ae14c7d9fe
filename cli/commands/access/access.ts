import { createHash, randomBytes } from "node:crypto";

import { describeGrant } from "../../../common/auth/roles.js";
import type { Role } from "../../../common/auth/roles.js";
import type { AccessToken } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { AccessTokenSchema, AuditEntrySchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { countOption, clusterOption, roleOption } from "../../input/options.js";
import type { GrantOptions } from "../../input/options.js";
import { formatTimestamp, printList, printResult, printRemark } from "../../output/print.js";
import type { Listing } from "../../output/print.js";
import type { DuckctlCommand } from "../command.js";

const TOKEN_BYTES = 32;

const TOKENS: Listing<typeof AccessTokenSchema> = {
  schema: AccessTokenSchema,
  none: "No access tokens",
  name: (token) => token.id,
  columns: () => ({
    TOKEN: (each) => each.id,
    NAME: (each) => each.name,
    ROLE: formatGrant,
    STATE: (each) => each.state,
    EXPIRES: (each) => formatTimestamp(each.expiresAt),
    CREATED: { wide: (each) => formatTimestamp(each.madeAt) },
    BY: { wide: (each) => each.madeBy },
  }),
};

const AUDIT: Listing<typeof AuditEntrySchema> = {
  schema: AuditEntrySchema,
  none: "The audit log is empty",
  name: (entry) => String(entry.index),
  columns: () => ({
    TIME: (each) => formatTimestamp(each.at),
    USER: (each) => each.by,
    "": (each) => (each.isRefused ? "refused" : ""),
    ACTION: (each) => (each.count > 1 ? `${each.what} (${each.count} times)` : each.what),
    REASON: (each) => each.why,
    INDEX: { wide: (each) => String(each.index) },
  }),
};

/** `duckctl access`: expiring access tokens, an alternative to client certificates. */
export function addAccessCommands(access: DuckctlCommand): void {
  access
    .command("create")
    .argument("<name>", "the token's owner or purpose")
    .addOption(roleOption("the token's role").default("viewer"))
    .addOption(clusterOption("limit the token to these clusters"))
    .durationOption("--valid <duration>", "how long the token is valid, from 1m to 400d", "30d")
    .description("create an access token; it is shown only once")
    .sessionAction(async (session, name: string, options: GrantOptions & { valid: number }) => {
      // Generated locally: only the hash is sent, and the coordinators first see the token when it is used.
      const secret = `duck_${randomBytes(TOKEN_BYTES).toString("base64url")}`;
      const hash = createHash("sha256").update(secret).digest("hex");
      const grant = { role: options.role, clusters: [...(options.cluster ?? [])] };
      const request = { name, grant, validMs: options.valid, hash };
      const { token } = await session.control.createAccessToken(request, session.call);
      printResult(
        session,
        { id: token?.id ?? "", token: secret, expiresAt: formatTimestamp(token?.expiresAt) },
        secret,
      );
      if (token === undefined) return;
      const validity = `valid until ${formatTimestamp(token.expiresAt)}`;
      printRemark(
        session,
        `Token for ${name} (${formatGrant(token)}), ${validity}. Usage: DUCK_TOKEN=… duckctl status`,
      );
    });

  access
    .listCommand("list access tokens with owner, role and expiry")
    .sessionAction(async ({ control, call, io, format }) => {
      printList({ io, format }, TOKENS, (await control.listAccessTokens({}, call)).tokens);
    });

  access
    .command("revoke")
    .argument("<id>", "a token ID from `access list`, or a web UI session ID from `audit list`")
    .description("revoke an access token or a web UI session")
    .sessionAction(async (session, id: string) => {
      const { id: revoked } = await session.control.revokeAccess({ id }, session.call);
      printResult(session, { revoked }, revoked, `access ${revoked} revoked`);
    });
}

/** `duckctl audit`: the log of changes and refused requests. */
export function addAuditCommands(audit: DuckctlCommand): void {
  audit
    .listCommand("list changes and refused requests, newest first")
    .addOption(countOption("--limit <count>", "maximum number of entries", 1).default(100))
    .sessionAction(async ({ control, call, io, format }, options: { limit: number }) => {
      printList({ io, format }, AUDIT, (await control.listAudit(options, call)).entries);
    });
}

function formatGrant({ grant }: AccessToken): string {
  const clusters = grant?.clusters ?? [];
  return describeGrant({
    role: (grant?.role ?? "guest") as Role,
    clusters: clusters.length === 0 ? null : clusters,
  });
}
