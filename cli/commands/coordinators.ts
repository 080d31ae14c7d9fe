import type { Command } from "commander";

import { ClusterduckError } from "../../common/errors.js";
import { formatLogLine } from "../../common/logging/log-line.js";
import type { Plain } from "../../common/wire/plain.js";
import { countVoters } from "../../common/model/majority.js";
import { counted } from "../../common/text/plural.js";
import { CoordinatorSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Coordinator } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { joinCommand, createCoordinatorToken, validityOption } from "./join-tokens.js";
import { paint, paintState } from "../output/paint.js";
import { formatTimestamp, printData, printList, printStreamed } from "../output/print.js";
import type { Listing } from "../output/print.js";
import type { CliSession } from "../client/session.js";
import { inSession } from "./command.js";
import { printNamed } from "./print-named.js";
import type { CommandContext } from "./command.js";

export const COORDINATOR_LIST: Listing<typeof CoordinatorSchema> = {
  schema: CoordinatorSchema,
  none: "No coordinators: this coordinator has not joined any yet",
  name: (coordinator) => coordinator.id,
  columns: (io) => [
    { header: "COORDINATOR", value: (each) => each.id },
    { header: "ROLE", value: (each) => (each.role === "leader" ? paint(each.role, "green", io) : each.role) },
    { header: "STATE", value: (each) => paintState(each.state, io) },
    { header: "ADDRESS", value: (each) => each.address || "-" },
    { header: "RAFT", value: (each) => each.raftAddress || "-" },
    { header: "VERSION", value: (each) => each.version || "-" },
    {
      header: "LOG-INDEX",
      // A new leader assumes 0 until the coordinator responds.
      value: ({ matchIndex = 0n }) => (matchIndex === 0n ? "-" : String(matchIndex)),
    },
    {
      header: "LAST-SEEN",
      value: lastSeen,
      isWide: true,
    },
    { header: "HTTP", value: (each) => each.httpAddress || "-", isWide: true },
    { header: "PROBLEM", value: (each) => each.problem || "-", isWide: true },
  ],
};

/** The time of the last contact, or `-` if the queried coordinator has no regular contact with this one. */
function lastSeen({ lastHeardAt, state }: Coordinator): string {
  if (lastHeardAt !== undefined) return formatTimestamp(lastHeardAt);
  return state === "unknown" ? "-" : "never";
}

/** `duckctl coordinators`: shows and changes the membership and the leader, and prints logs. */
export function addCoordinatorCommands(coordinators: Command, context: CommandContext): void {
  coordinators
    .command("list")
    .alias("ls")
    .description("list coordinators with their role and state")
    .action((_options, command: Command) =>
      inSession(context, command, async (session) => {
        const answer = await session.control.listCoordinators({}, session.call);
        printList(session.io, session.format, COORDINATOR_LIST, answer.coordinators);
      }),
    );

  coordinators
    .command("get")
    .argument("<id>")
    .description("show one coordinator")
    .action((name: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const answer = await session.control.listCoordinators({}, session.call);
        printNamed(session, COORDINATOR_LIST, answer.coordinators, { kind: "coordinator", name });
      }),
    );

  coordinators
    .command("log")
    .option("-f, --follow", "stream new lines until Ctrl-C")
    .description("print a coordinator's recent log lines; choose the coordinator with --server")
    .action((options: { follow?: true }, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const follow = options.follow === true;
        const isData = format === "json" || format === "yaml";
        for await (const { line } of control.watchLog({ follow }, follow ? { signal: call.signal } : call)) {
          if (isData) printStreamed(io, format, JSON.parse(line) as Plain);
          else io.out(formatLogLine(line, io.hasColours));
        }
      }),
    );

  coordinators
    .command("add")
    .argument("<id>")
    .addOption(validityOption())
    .description("create a join token and print the command to run on the new coordinator's host")
    .action((id: string, options: { valid: number }, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const created = await createCoordinatorToken({ control, call }, id, options.valid);
        const { token, addresses, expiresAt } = created;
        if (format === "json" || format === "yaml") {
          printData(io, format, { id, token, addresses, expiresAt });
          return;
        }
        if (format === "name") {
          io.out(`${token}\n`);
          return;
        }
        io.err(`Run this on the host of ${id} (valid until ${expiresAt}):\n`);
        io.out(`${joinCommand(created)}\n`);
      }),
    );

  coordinators
    .command("remove")
    .alias("rm")
    .argument("<id>")
    .option("-y, --yes", "remove it even if one more failure would then lose the quorum")
    .description("remove a coordinator permanently; its ID cannot be reused")
    .action((id: string, options: { yes?: true }, command: Command) =>
      inSession(context, command, async (session) => {
        await confirmRemoval(session, id, options.yes === true);
        await session.control.removeCoordinator({ id }, session.call);
        printResult(session, id, "removed");
      }),
    );

  coordinators
    .command("promote")
    .argument("<id>")
    .description("make a learner a voter now; this happens automatically once it has caught up")
    .action((id: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        await session.control.promoteCoordinator({ id }, session.call);
        printResult(session, id, "promoted");
      }),
    );

  coordinators
    .command("transfer-leader")
    .argument("[id]")
    .description("transfer leadership to the given coordinator, or to the most up-to-date one")
    .action((id: string | undefined, _options, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const { leaderId, term } = await control.transferLeadership({ to: id ?? "" }, call);
        if (format === "json" || format === "yaml") printData(io, format, { leaderId, term: Number(term) });
        else
          io.out(
            format === "name" ? `${leaderId}\n` : `coordinator ${leaderId} is the leader (term ${term})\n`,
          );
      }),
    );
}

function printResult({ io, format }: CliSession, id: string, action: string): void {
  if (format === "json" || format === "yaml") printData(io, format, { [action]: id });
  else io.out(format === "name" ? `${id}\n` : `coordinator ${id} ${action}\n`);
}

/**
 * Prompts if the remaining coordinators could not tolerate another failure. A removal is permanent, so a
 * non-interactive session needs --yes.
 * @throws ClusterduckError COMMAND_FAILED if the answer is not the id, INVALID_ARGUMENT if not interactive.
 */
async function confirmRemoval(
  { control, call, io }: CliSession,
  id: string,
  isConfirmed: boolean,
): Promise<void> {
  if (isConfirmed) return;
  const { coordinators } = await control.listCoordinators({}, call);
  if (!coordinators.some((each) => each.id === id && each.role !== "learner")) return;
  const { voters, healthy, quorum } = countVoters(coordinators.filter((each) => each.id !== id));
  if (healthy > quorum) return;
  const consequence =
    healthy < quorum ? "the quorum would be lost immediately" : "one more failure would lose the quorum";
  const impact = `This leaves ${counted(voters, "voting coordinator")} (${healthy} healthy, quorum ${quorum}): ${consequence}`;
  if (io.prompt === null) {
    throw new ClusterduckError("INVALID_ARGUMENT", `Not removed: confirmation is required. ${impact}`, {
      // Do not suggest --yes if the quorum would be lost: the coordinators reject that removal.
      hint: `add another coordinator first (duckctl coordinators add ID)${healthy < quorum ? "" : `; or: duckctl coordinators remove ${id} --yes`}`,
    });
  }
  const answer = await io.prompt(`${impact}. Type the coordinator's ID to remove it: `);
  if (answer.trim() !== id)
    throw new ClusterduckError("COMMAND_FAILED", `Cancelled: the answer was not ${JSON.stringify(id)}`);
}
