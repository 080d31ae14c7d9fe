import type { MessageInitShape } from "@bufbuild/protobuf";
import { ulid } from "ulid";

import type { ActionConfig, JsonObject, TriggerConfig } from "../../../common/config/model.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { TriggerActionSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { describeAction, describeCommand, isMessageAction } from "../../../triggers/describe-action.js";
import { hostsOf } from "../../state/triggers/host-runs.js";
import { previewCommand } from "../../state/machine.js";
import type { RunRecord, StateView } from "../../state/model.js";
import { environmentOf, eventJson, eventVariables } from "../../triggers/environment.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { headlineOf } from "../status/headline.js";
import { knownToAll } from "../rpc/feature-gate.js";
import { requireCluster, requireTrigger } from "../rpc/lookup.js";
import { problemsOf } from "../status/problems.js";
import { askerOf, once, proposeFor } from "../rpc/propose.js";
import { situationOf } from "../status/situation.js";

/** People wait for a test, and nobody tries it again for them. Milliseconds. */
const TEST_MAX_MS = 5_000;
const TEST_WORDS = "This is a test, not a real event";

/** Runs a trigger for whoever asks, tells what would run, or tries whether its messages arrive. */
export function runTriggerMethod(context: ControlContext): ControlHandlers["runTrigger"] {
  const { replica } = context;
  return async (request, call) => {
    const asker = askerOf(request, call);
    await replica.readBarrier();
    const trigger = configured(replica.state, request);
    const { cluster, id, actions, env, runOn } = trigger;
    const commands = runOn?.kind === "agents" ? runOn.commands.map(describeCommand) : [];
    const command = { type: "runTrigger", cluster, trigger: id } as const;
    const next = previewCommand(replica.state, command);
    // Where one waits already on a host, it takes the event.
    const run = [...next.runs.values()].findLast(({ eventIndex }) => eventIndex === next.index);
    if (run !== undefined && request.isTest) {
      const event = `${JSON.stringify({ test: TEST_WORDS, ...(JSON.parse(eventJson(run)) as JsonObject) })}\n`;
      const tested = actions.map((action) => testAction(action, event, { context, signal: call.signal }));
      return { actions: [...(await Promise.all(tested)), ...commands.map(skipped)], event };
    }
    if (run !== undefined && request.isDryRun) {
      const headline = headlineOf(situationOf(context, problemsOf(context)));
      const planned = actions.map((action) => ({
        does: describeAction(action),
        env: isMessageAction(action) ? {} : shownEnvironment(run, { env }, action, headline),
      }));
      const onAgents = commands.map((does) => ({ does, env: eventVariables(run, headline) }));
      return { actions: [...planned, ...onAgents], event: eventJson(run) };
    }
    await knownToAll(context, "triggerActions", "manual trigger runs");
    const hosts = hostsOf(replica.state, trigger);
    const answer = (index: number) => ({ run: hosts === null ? `${index}.0` : "" });
    return once(
      replica,
      { ...asker, type: command.type },
      async () => answer(await proposeFor(context, asker, command)),
      ({ index }) => answer(index),
    );
  };
}

/** @throws ClusterduckError NOT_FOUND */
function configured(
  state: StateView,
  request: { readonly cluster: string; readonly trigger: string },
): TriggerConfig & { readonly cluster: string } {
  const { name, triggers } = requireCluster(state, request.cluster);
  const found = triggers.find(({ id }) => id === request.trigger);
  if (found !== undefined) return { ...found, cluster: name };
  requireTrigger(state, name, request.trigger);
  throw new ClusterduckError("NOT_FOUND", `Trigger "${request.trigger}" was removed from the configuration`, {
    hint: `duckctl triggers list ${name}`,
  });
}

async function testAction(
  action: ActionConfig,
  event: string,
  { context, signal }: { readonly context: ControlContext; readonly signal: AbortSignal },
): Promise<MessageInitShape<typeof TriggerActionSchema>> {
  const does = describeAction(action);
  if (!isMessageAction(action)) return skipped(does);
  const { runAction } = await import("../../../triggers/run-action.js");
  const timeoutMs = Math.min(action.timeoutMs, TEST_MAX_MS);
  const { isSuccess, outputTail, error } = await runAction(
    { ...action, timeoutMs },
    { key: `test_${ulid()}`, env: { HEADLINE: TEST_WORDS }, input: event, clock: context.clock, signal },
  );
  return { does, outcome: isSuccess ? "succeeded" : "failed", outputTail, error };
}

function skipped(does: string): MessageInitShape<typeof TriggerActionSchema> {
  return {
    does,
    outcome: "skipped",
    error: "Commands are not run in a test, because they could have real effects",
  };
}

/** What the event brings. Anything else may be a secret, of which the name is enough. */
function shownEnvironment(
  run: RunRecord,
  trigger: Pick<TriggerConfig, "env">,
  action: ActionConfig,
  headline: string,
): Record<string, string> {
  const plain = "inheritEnv" in action ? { ...action, env: {}, inheritEnv: false } : action;
  const told = environmentOf(run, { env: {} }, plain, process.env, headline);
  const all = environmentOf(run, trigger, action, process.env, headline);
  return Object.fromEntries(
    Object.entries(all).map(([name, value]) => [name, told[name] === value ? value : "(hidden)"]),
  );
}
