import { JoinTokenSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { joinCommand, validityOption, createJoinToken } from "./join-tokens.js";
import { formatTimestamp, printList, printResult, printRemark } from "../../output/print.js";
import type { Listing } from "../../output/print.js";
import type { DuckctlCommand } from "../command.js";

const TOKENS: Listing<typeof JoinTokenSchema> = {
  schema: JoinTokenSchema,
  none: "No join tokens",
  name: (token) => token.id,
  columns: () => ({
    TOKEN: (each) => each.id,
    FOR: ({ coordinatorId, agents }) =>
      agents === undefined
        ? `coordinator ${coordinatorId}`
        : `agents ${agents.names}, ${agents.used} of ${agents.uses} used`,
    STATE: (each) => each.state,
    EXPIRES: (each) => formatTimestamp(each.expiresAt),
    ENDED: { wide: (each) => formatTimestamp(each.endedAt) },
    CREATED: { wide: (each) => formatTimestamp(each.madeAt) },
    BY: { wide: (each) => each.madeBy },
  }),
};

/** `duckctl tokens`: join tokens. Each admits one coordinator, or a limited number of agents. */
export function addTokenCommands(tokens: DuckctlCommand): void {
  tokens
    .command("create")
    .argument("<id>", "the ID of the new coordinator")
    .addOption(validityOption())
    .description("create a join token for a coordinator; it is shown only once")
    .sessionAction(async (session, id: string, options: { valid: number }) => {
      const created = await createJoinToken(session, { id }, options.valid);
      const { id: tokenId, ...details } = created;
      printResult(session, { id: tokenId, coordinator: id, ...details }, created.token);
      printRemark(
        session,
        `Run this on the host of ${id} (valid until ${created.expiresAt}): ${joinCommand(created)}`,
      );
    });

  tokens
    .listCommand("list join tokens and their use")
    .sessionAction(async ({ control, call, io, format }) => {
      const { tokens: found } = await control.listJoinTokens({}, call);
      printList({ io, format }, TOKENS, found);
    });

  tokens
    .command("revoke")
    .argument("<token>", "a token ID from `tokens list`, or the token itself")
    .description("revoke a join token")
    .sessionAction(async (session, token: string) => {
      const { id } = await session.control.revokeJoinToken({ id: token }, session.call);
      printResult(session, { revoked: id }, id, `token ${id} revoked`);
    });
}
