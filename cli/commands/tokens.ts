import type { Command } from "commander";

import { JoinTokenSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { joinCommand, createCoordinatorToken, validityOption } from "./join-tokens.js";
import { formatTimestamp, printData, printList } from "../output/print.js";
import type { Listing } from "../output/print.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

const TOKENS: Listing<typeof JoinTokenSchema> = {
  schema: JoinTokenSchema,
  none: "No join tokens",
  name: (token) => token.id,
  columns: () => [
    { header: "TOKEN", value: (each) => each.id },
    {
      header: "FOR",
      value: ({ coordinatorId, agents }) =>
        agents === undefined
          ? `coordinator ${coordinatorId}`
          : `agents ${agents.names}, ${agents.used} of ${agents.uses} used`,
    },
    { header: "STATE", value: (each) => each.state },
    { header: "EXPIRES", value: (each) => formatTimestamp(each.expiresAt) },
    { header: "ENDED", value: (each) => formatTimestamp(each.endedAt), isWide: true },
    { header: "CREATED", value: (each) => formatTimestamp(each.madeAt), isWide: true },
    { header: "BY", value: (each) => each.madeBy, isWide: true },
  ],
};

/** `duckctl tokens`: join tokens. Each admits one coordinator, or a limited number of agents. */
export function addTokenCommands(tokens: Command, context: CommandContext): void {
  tokens
    .command("create")
    .argument("<id>", "the ID of the new coordinator")
    .addOption(validityOption())
    .description("create a join token for a coordinator; it is shown only once")
    .action((id: string, options: { valid: number }, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const created = await createCoordinatorToken({ control, call }, id, options.valid);
        if (format === "json" || format === "yaml") {
          printData(io, format, created);
          return;
        }
        io.out(`${created.token}\n`);
        if (format === "name") return;
        io.err(`Run this on the host of ${id} (valid until ${created.expiresAt}): ${joinCommand(created)}\n`);
      }),
    );

  tokens
    .command("list")
    .alias("ls")
    .description("list join tokens and their use")
    .action((_options, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const { tokens: found } = await control.listJoinTokens({}, call);
        printList(io, format, TOKENS, found);
      }),
    );

  tokens
    .command("revoke")
    .argument("<token>", "a token ID from `tokens list`, or the token itself")
    .description("revoke a join token")
    .action((token: string, _options, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const { id } = await control.revokeJoinToken({ id: token }, call);
        if (format === "json" || format === "yaml") printData(io, format, { revoked: id });
        else io.out(format === "name" ? `${id}\n` : `token ${id} revoked\n`);
      }),
    );
}
