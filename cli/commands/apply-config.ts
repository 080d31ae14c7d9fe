import { ClusterduckError } from "../../common/errors.js";
import { counted } from "../../common/text/plural.js";
import type { ApplyConfigResponse, BalancerChange } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { ApplyConfigResponseSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { formatChange } from "../output/format-change.js";
import type { CliIo } from "../io.js";
import { paint } from "../output/paint.js";
import { printOne } from "../output/print.js";
import type { CliSession } from "../client/session.js";

/** A text, or the revision that had it. */
type Wish = { readonly reason: string } & (
  | { readonly yaml: string; readonly fileName: string }
  | { readonly revertTo: bigint }
);

type Choices = {
  readonly isDryRun: boolean;
  readonly ifRevision: number | undefined;
  readonly isAgreed: boolean;
  /** Where somebody can be, also when little is lost. */
  readonly isAlwaysAsked?: boolean;
};

/** Shows what a configuration changes and, unless it is a dry run, applies it. */
export async function applyWish(session: CliSession, wish: Wish, options: Choices): Promise<void> {
  const mustAsk = !options.isDryRun && !options.isAgreed;
  const ifRevision = mustAsk ? await confirm(session, wish, options) : options.ifRevision;
  const answer = await session.control.applyConfig(
    {
      ...wish,
      isDryRun: options.isDryRun,
      ...(ifRevision === undefined ? {} : { ifRevision: BigInt(ifRevision) }),
    },
    session.call,
  );
  if (!mustAsk) printWarnings(session, answer);
  if (answer.isRepeated && isForPeople(session)) {
    // The first answer was lost with its leader, and what changed with it.
    session.io.err(`Applied as revision ${answer.revision}\n`);
    return;
  }
  printPlan(session, answer);
  if (answer.changes.length === 0) return;
  session.io.err(
    options.isDryRun ? "Nothing was applied (--dry-run)\n" : `Applied as revision ${answer.revision}\n`,
  );
}

/**
 * Asks before clusters go, most of the nodes of one, or its primary.
 * @returns The revision that was agreed on: nobody may have changed it since.
 * @throws ClusterduckError COMMAND_FAILED when the answer is not yes, INVALID_ARGUMENT where nobody can be asked.
 */
async function confirm(
  session: CliSession,
  wish: Wish,
  { ifRevision, isAlwaysAsked = false }: Choices,
): Promise<number | undefined> {
  const { control, call, io } = session;
  const request = {
    ...wish,
    isDryRun: true,
    ...(ifRevision === undefined ? {} : { ifRevision: BigInt(ifRevision) }),
  };
  const plan = await control.applyConfig(request, call);
  printWarnings(session, plan);
  const isHarmless = plan.losses.length === 0;
  if (plan.changes.length === 0 || (isHarmless && (io.ask === null || !isAlwaysAsked))) return ifRevision;
  const stake = isHarmless ? "" : `This removes ${plan.losses.join(", ")}. `;
  if (io.ask === null) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Not applied: confirmation is required because this removes ${plan.losses.join(", ")}`,
      {
        hint: "review the changes with --dry-run, then repeat the command with --yes",
      },
    );
  }
  printPlan(session, plan);
  const answer = await io.ask(`${stake}Type yes to apply it: `);
  if (answer.trim() !== "yes")
    throw new ClusterduckError("COMMAND_FAILED", "Cancelled: the answer was not yes");
  return Number(plan.revision);
}

export function isForPeople({ format }: CliSession): boolean {
  return format === "table" || format === "wide";
}

export function printWarnings({ io }: CliSession, plan: ApplyConfigResponse): void {
  for (const warning of plan.warnings) io.err(`warning: ${warning}\n`);
}

export function printPlan(session: CliSession, plan: ApplyConfigResponse): void {
  const { io } = session;
  if (plan.changes.length === 0 && isForPeople(session)) {
    io.err("No changes\n");
    return;
  }
  printOne(io, session.format, {
    schema: ApplyConfigResponseSchema,
    message: plan,
    name: String(plan.revision),
    forPeople: () =>
      [
        ...plan.changes.map((change) => formatChange(change, io)),
        ...plan.balancers.map((balancer) => formatPrice(balancer, io)),
      ].join(""),
  });
}

/** What it means for the proxies, before it is done. */
function formatPrice(change: BalancerChange, io: CliIo): string {
  const { name, type, price, problems, connections, patience } = change;
  if (price === "refused")
    return paint(`! load balancer ${name} cannot be rendered: ${problems.join("; ")}\n`, "red", io);
  if (price === "replaced")
    return paint(
      `! load balancer ${name} needs new proxies: stop the old ones and start ${type} with the new configuration file\n`,
      "yellow",
      io,
    );
  // Whose connections, and for how long, nobody knows here.
  if (type === "template") return `> load balancer ${name}: rewrites its files and runs its reload command\n`;
  const latest = patience === "" ? "or time out" : `for up to ${patience}`;
  const how =
    price === "runtime"
      ? "applies this at runtime; no connections are closed"
      : `reloads; ${connections === 0n ? "open connections" : counted(Number(connections), "open connection")} may finish ${latest}`;
  return `> load balancer ${name}: ${type} ${how}\n`;
}
