import { ClusterduckError } from "../../common/errors.js";
import { impactText } from "../../common/display/balancer-text.js";
import type { ApplyConfigResponse, BalancerChange } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { ApplyConfigResponseSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { formatChange } from "../output/format-change.js";
import type { CliIo } from "../io.js";
import { paint } from "../output/paint.js";
import { printOne, isTableFormat } from "../output/print.js";
import type { CliSession } from "../client/session.js";

/** The configuration to apply: YAML text, or an earlier revision. */
type ConfigInput = { readonly reason: string } & (
  | { readonly yaml: string; readonly fileName: string }
  | { readonly revertTo: bigint }
);

type ApplySettings = {
  readonly isDryRun: boolean;
  readonly ifRevision: bigint | undefined;
  /** True with --yes: the user has confirmed in advance. */
  readonly isAgreed: boolean;
  /** Prompt in an interactive session even if nothing important is removed. */
  readonly alwaysPrompts?: boolean;
};

/** Shows what a configuration changes and, unless it is a dry run, applies it. */
export async function applyConfigInput(
  session: CliSession,
  input: ConfigInput,
  options: ApplySettings,
): Promise<void> {
  const mustConfirm = !options.isDryRun && !options.isAgreed;
  const ifRevision = mustConfirm ? await confirm(session, input, options) : options.ifRevision;
  const request = { ...input, isDryRun: options.isDryRun, ifRevision };
  const answer = await session.control.applyConfig(request, session.call);
  if (!mustConfirm) printWarnings(session, answer);
  if (answer.isRepeated && isTableFormat(session)) {
    // This is the response to a retry. The first response, which listed the changes, was lost.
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
 * Prompts before removing a cluster, most of its nodes, or its primary. Without a terminal, the plan's `losses` are
 * refused, and its `risks` only cause a warning.
 * @returns The revision that the user confirmed, so that the apply fails if it has changed since.
 * @throws ClusterduckError COMMAND_FAILED if the answer is not yes, INVALID_ARGUMENT if not interactive.
 */
async function confirm(
  session: CliSession,
  input: ConfigInput,
  { ifRevision, alwaysPrompts = false }: ApplySettings,
): Promise<bigint | undefined> {
  const { control, call, io } = session;
  const plan = await control.applyConfig({ ...input, isDryRun: true, ifRevision }, call);
  printWarnings(session, plan);
  const removals = [...plan.losses, ...plan.risks];
  const needsAnswer = io.prompt === null ? plan.losses.length > 0 : removals.length > 0 || alwaysPrompts;
  if (plan.changes.length === 0 || !needsAnswer) return ifRevision;
  const impact = removals.length === 0 ? "" : `This removes ${removals.join(", ")}. `;
  if (io.prompt === null) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Not applied: confirmation is required because this removes ${plan.losses.join(", ")}`,
      {
        hint: "Review the changes with --dry-run. To keep what is removed, correct the configuration. To delete it, repeat the command with --yes",
      },
    );
  }
  printPlan(session, plan);
  const answer = await io.prompt(`${impact}Type yes to apply it: `);
  if (answer.trim() !== "yes")
    throw new ClusterduckError("COMMAND_FAILED", "Cancelled: the answer was not yes");
  return plan.revision;
}

export function printWarnings({ io }: CliSession, plan: ApplyConfigResponse): void {
  for (const warning of plan.warnings) io.err(`warning: ${warning}\n`);
  for (const risk of plan.risks) io.err(`warning: this removes ${risk}\n`);
}

export function printPlan(session: CliSession, plan: ApplyConfigResponse): void {
  const { io } = session;
  if (plan.changes.length === 0 && isTableFormat(session)) {
    io.err("No changes\n");
    return;
  }
  printOne(session, ApplyConfigResponseSchema, plan, String(plan.revision), () =>
    [
      ...plan.changes.map((change) => formatChange(change, io)),
      ...plan.effects.map((effect) => `> ${effect}\n`),
      ...plan.balancers.map((balancer) => formatImpact(balancer, io)),
    ].join(""),
  );
}

function formatImpact(change: BalancerChange, io: CliIo): string {
  const line = `${impactText(change)}\n`;
  if (change.price === "refused") return paint(`! ${line}`, "red", io);
  return change.price === "replaced" ? paint(`! ${line}`, "yellow", io) : `> ${line}`;
}
