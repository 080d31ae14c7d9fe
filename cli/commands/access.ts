import { createHash, randomBytes } from "node:crypto";
import type { Command } from "commander";

import { describeGrant } from "../../common/auth/roles.js";
import type { Role } from "../../common/auth/roles.js";
import type { AccessToken } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { AccessTokenSchema, AuditEntrySchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { clusterOption, roleOption } from "../input/grant-options.js";
import type { GrantOptions } from "../input/grant-options.js";
import { countOption, durationOption } from "../input/options.js";
import { formatTimestamp, printData, printList } from "../output/print.js";
import type { Listing } from "../output/print.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

const VALIDITY_MS = 30 * 86_400_000;
const TOKEN_BYTES = 32;

const TOKENS: Listing<typeof AccessTokenSchema> = {
  schema: AccessTokenSchema,
  none: "No access tokens",
  name: (token) => token.id,
  columns: () => [
    { header: "TOKEN", value: (each) => each.id },
    { header: "NAME", value: (each) => each.name },
    { header: "ROLE", value: formatGrant },
    { header: "STATE", value: (each) => each.state },
    { header: "EXPIRES", value: (each) => formatTimestamp(each.expiresAt) },
    { header: "CREATED", value: (each) => formatTimestamp(each.madeAt), isWide: true },
    { header: "BY", value: (each) => each.madeBy, isWide: true },
  ],
};

const AUDIT: Listing<typeof AuditEntrySchema> = {
  schema: AuditEntrySchema,
  none: "The audit log is empty",
  name: (entry) => String(entry.index),
  columns: () => [
    { header: "TIME", value: (each) => formatTimestamp(each.at) },
    { header: "USER", value: (each) => each.by },
    { header: "", value: (each) => (each.isRefused ? "refused" : "") },
    {
      header: "ACTION",
      value: (each) => (each.count > 1 ? `${each.what} (${each.count} times)` : each.what),
    },
    { header: "REASON", value: (each) => each.why },
    { header: "INDEX", value: (each) => String(each.index), isWide: true },
  ],
};

/** `duckctl access`: expiring access tokens, an alternative to client certificates. */
export function addAccessCommands(access: Command, context: CommandContext): void {
  access
    .command("create")
    .argument("<name>", "the token's owner or purpose")
    .addOption(roleOption("the token's role").default("viewer"))
    .addOption(clusterOption("limit the token to these clusters"))
    .addOption(
      durationOption("--valid <duration>", "how long the token is valid").default(VALIDITY_MS, "30d"),
    )
    .description("create an access token; it is shown only once")
    .action((name: string, options: GrantOptions & { valid: number }, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        // Generated locally: only the hash is sent, and the coordinators first see the token when it is used.
        const secret = `duck_${randomBytes(TOKEN_BYTES).toString("base64url")}`;
        const hash = createHash("sha256").update(secret).digest("hex");
        const grant = { role: options.role, clusters: [...(options.cluster ?? [])] };
        const { token } = await control.createAccessToken(
          { name, grant, validMs: options.valid, hash },
          call,
        );
        if (format === "json" || format === "yaml") {
          printData(io, format, {
            id: token?.id ?? "",
            token: secret,
            expiresAt: formatTimestamp(token?.expiresAt),
          });
          return;
        }
        io.out(`${secret}\n`);
        if (format === "name" || token === undefined) return;
        io.err(
          `Token for ${name} (${formatGrant(token)}), valid until ${formatTimestamp(token.expiresAt)}. Usage: DUCK_TOKEN=… duckctl status\n`,
        );
      }),
    );

  access
    .command("list")
    .alias("ls")
    .description("list access tokens with owner, role and expiry")
    .action((_options, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        printList(io, format, TOKENS, (await control.listAccessTokens({}, call)).tokens);
      }),
    );

  access
    .command("revoke")
    .argument("<id>", "a token ID from `access list`, or a web UI session ID from `audit list`")
    .description("revoke an access token or a web UI session")
    .action((id: string, _options, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const revoked = await control.revokeAccess({ id }, call);
        if (format === "json" || format === "yaml") printData(io, format, { revoked: revoked.id });
        else io.out(format === "name" ? `${revoked.id}\n` : `access ${revoked.id} revoked\n`);
      }),
    );
}

/** `duckctl audit`: the log of changes and refused requests. */
export function addAuditCommands(audit: Command, context: CommandContext): void {
  audit
    .command("list")
    .alias("ls")
    .addOption(countOption("--limit <count>", "maximum number of entries", 1).default(100))
    .description("list changes and refused requests, newest first")
    .action((options: { limit: number }, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        printList(io, format, AUDIT, (await control.listAudit(options, call)).entries);
      }),
    );
}

function formatGrant({ grant }: AccessToken): string {
  const clusters = grant?.clusters ?? [];
  return describeGrant({
    role: (grant?.role ?? "guest") as Role,
    clusters: clusters.length === 0 ? null : clusters,
  });
}
