import { ClusterduckError } from "../../common/errors.js";
import type { Switchover } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliIo } from "../io.js";

type RemovalResponse = {
  readonly switchovers: readonly Switchover[];
  readonly isConfirmationNeeded: boolean;
};

/**
 * Removes an agent or a node. If that needs a Redis switchover, says so and asks first. Without a terminal it proceeds.
 * @throws ClusterduckError COMMAND_FAILED if the answer is not yes.
 */
export async function removeWithConfirmation<Response extends RemovalResponse>(
  io: CliIo,
  { subject, isAgreed }: { readonly subject: string; readonly isAgreed: boolean },
  remove: (needsConfirmation: boolean) => Promise<Response>,
): Promise<Response> {
  const plan = await remove(true);
  if (!plan.isConfirmationNeeded) return plan;
  for (const { cluster, from, to, problem } of plan.switchovers) {
    const consequence =
      to === ""
        ? `It cannot be replaced, so writes may stop: ${problem}.`
        : `The cluster switches over to ${to} before ${subject} is removed.`;
    io.err(`${from} is the primary of ${cluster}. ${consequence}\n`);
  }
  const question = `Remove ${subject}? [y/N] `;
  if (!isAgreed && io.prompt !== null && !/^y(es)?$/i.test((await io.prompt(question)).trim()))
    throw new ClusterduckError("COMMAND_FAILED", `Cancelled: ${subject} was not removed`);
  const result = await remove(false);
  for (const { cluster, from, to, problem } of result.switchovers)
    io.err(
      to === ""
        ? `warning: ${cluster}: no switchover from ${from}: ${problem}\n`
        : `${cluster}: switched over from ${from} to ${to}\n`,
    );
  return result;
}
