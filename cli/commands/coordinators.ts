import { ClusterduckError } from "../../common/errors.js";
import { formatLogLine } from "../../common/logging/log-line.js";
import type { Plain } from "../../common/wire/plain.js";
import { countVoters } from "../../common/model/majority.js";
import { counted } from "../../common/text/plural.js";
import { CoordinatorSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Coordinator } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { joinCommand, validityOption, createJoinToken } from "./access/join-tokens.js";
import { paint, paintState } from "../output/paint.js";
import { formatTimestamp, printList, printStreamed, printRemark, printResult } from "../output/print.js";
import type { Listing } from "../output/print.js";
import type { CliSession } from "../client/session.js";
import { assertAnswer } from "../input/confirm.js";
import type { DuckctlCommand } from "./command.js";
import { printNamed } from "./print-named.js";

export const COORDINATOR_LIST: Listing<typeof CoordinatorSchema> = {
  schema: CoordinatorSchema,
  none: "No coordinators: this coordinator has not joined any yet",
  name: (coordinator) => coordinator.id,
  columns: (io) => ({
    COORDINATOR: (each) => each.id,
    ROLE: (each) => (each.role === "leader" ? paint(each.role, "green", io) : each.role),
    STATE: (each) => paintState(each.state, io),
    ADDRESS: (each) => each.address || "-",
    RAFT: (each) => each.raftAddress || "-",
    VERSION: (each) => each.version || "-",
    // A new leader assumes 0 until the coordinator responds.
    "LOG-INDEX": ({ matchIndex = 0n }) => (matchIndex === 0n ? "-" : String(matchIndex)),
    "LAST-SEEN": { wide: lastSeen },
    HTTP: { wide: (each) => each.httpAddress || "-" },
    PROBLEM: { wide: (each) => each.problem || "-" },
  }),
};

/** The time of the last contact, or `-` if the queried coordinator has no regular contact with this one. */
function lastSeen({ lastHeardAt, state }: Coordinator): string {
  if (lastHeardAt !== undefined) return formatTimestamp(lastHeardAt);
  return state === "unknown" ? "-" : "never";
}

/** `duckctl coordinators`: shows and changes the membership and the leader, and prints logs. */
export function addCoordinatorCommands(coordinators: DuckctlCommand): void {
  coordinators
    .listCommand("list coordinators with their role and state; -o wide explains disk and etcd problems")
    .sessionAction(async (session) => {
      const answer = await session.control.listCoordinators({}, session.call);
      printList(session, COORDINATOR_LIST, answer.coordinators);
    });

  coordinators
    .command("get")
    .argument("<id>")
    .description("show one coordinator")
    .sessionAction(async (session, name: string) => {
      const answer = await session.control.listCoordinators({}, session.call);
      printNamed(session, COORDINATOR_LIST, answer.coordinators, { kind: "coordinator", name });
    });

  coordinators
    .command("log")
    .option("-f, --follow", "stream new lines until Ctrl-C")
    .description("print a coordinator's recent log lines; choose the coordinator with --server")
    .sessionAction(async ({ control, call, io, format }, options: { follow?: true }) => {
      const follow = options.follow === true;
      const isData = format === "json" || format === "yaml";
      for await (const { line } of control.watchLog({ follow }, follow ? { signal: call.signal } : call)) {
        if (isData) printStreamed(io, format, JSON.parse(line) as Plain);
        else io.out(formatLogLine(line, io.hasColours));
      }
    });

  coordinators
    .command("add")
    .argument("<id>")
    .addOption(validityOption())
    .description("create a join token and print the command to run on the new coordinator's host")
    .sessionAction(async (session, id: string, options: { valid: number }) => {
      const created = await createJoinToken(session, { id }, options.valid);
      printRemark(session, `Run this on the host of ${id} (valid until ${created.expiresAt}):`);
      printResult(session, { ...created, id }, created.token, joinCommand(created));
    });

  coordinators
    .command("remove")
    .alias("rm")
    .argument("<id>")
    .option("-y, --yes", "remove it even if one more failure would then lose the quorum")
    .description("remove a coordinator permanently; its ID cannot be reused")
    .sessionAction(async (session, id: string, options: { yes?: true }) => {
      if (options.yes !== true) await confirmRemoval(session, id);
      await session.control.removeCoordinator({ id }, session.call);
      printResult(session, { removed: id }, id, `coordinator ${id} removed`);
    });

  coordinators
    .command("promote")
    .argument("<id>")
    .description("make a learner a voter now; this happens automatically once it has caught up")
    .sessionAction(async (session, id: string) => {
      await session.control.promoteCoordinator({ id }, session.call);
      printResult(session, { promoted: id }, id, `coordinator ${id} promoted`);
    });

  coordinators
    .command("transfer-leader")
    .argument("[id]")
    .description("transfer leadership to the given coordinator, or to the most up-to-date one")
    .sessionAction(async (session, id?: string) => {
      const { leaderId, term } = await session.control.transferLeadership({ to: id ?? "" }, session.call);
      const text = `coordinator ${leaderId} is the leader (term ${term})`;
      printResult(session, { leaderId, term: Number(term) }, leaderId, text);
    });
}

/**
 * Prompts if the remaining coordinators could not tolerate another failure. A removal is permanent, so a
 * non-interactive session needs --yes.
 * @throws ClusterduckError COMMAND_FAILED if the answer is not the id, INVALID_ARGUMENT if not interactive.
 */
async function confirmRemoval({ control, call, io }: CliSession, id: string): Promise<void> {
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
      hint: `add another coordinator first (duckctl coordinators add ID)${healthy < quorum ? "" : `; or accept that, and remove it permanently: duckctl coordinators remove ${id} --yes`}`,
    });
  }
  assertAnswer(await io.prompt(`${impact}. Type the coordinator's ID to remove it: `), id);
}
