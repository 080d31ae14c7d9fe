import type { MessageInitShape } from "@bufbuild/protobuf";
import { ulid } from "ulid";
import type { JsonObject } from "../../../common/config/json.js";
import type { ActionConfig } from "../../../common/config/schema/triggers/action.js";
import type { TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { TriggerActionSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { describeAction, describeAgentCommand } from "../../../common/triggers/describe-action.js";
import { isMessageAction } from "../../state/triggers/run-config.js";
import { previewCommand } from "../../state/machine.js";
import type { RunRecord, StateView } from "../../state/model.js";
import { hostsOf } from "../../state/triggers/host-runs.js";
import { environmentOf, eventJson, eventVariables } from "../../triggers/environment.js";
import { scopedContext } from "../access/scoped-context.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireFeature, requesterOf, proposeOnce } from "../rpc/propose.js";
import { requireCluster, requireTrigger, clusterFilter } from "../rpc/arguments.js";
import { headlineInputOf } from "../status/headline-input.js";
import { headlineOf } from "../status/headline.js";
import { statusProblemsOf } from "../status/problems/problems.js";
import { triggerViews, runView } from "../views/run.js";

/** Timeout of a test action. It is short, because an operator is waiting. A test is not retried. */
const TEST_MAX_MS = 5_000;
const TEST_MESSAGE = "This is a test, not a real event";
const DEFAULT_RUNS_LIMIT = 50;

type TriggerMethods = ControlHandlers<"listTriggers" | "listRuns" | "runTrigger">;

export function triggerMethods(context: ControlContext): TriggerMethods {
  const { replica } = context;
  return {
    listTriggers: async ({ cluster }) => {
      const { state } = replica;
      const matchesCluster = clusterFilter(state, cluster);
      const clusters = Object.values(state.config.value.clusters).filter(({ name }) => matchesCluster(name));
      return { triggers: triggerViews(clusters, state) };
    },

    listRuns: async ({ cluster, trigger, limit }, { who }) => {
      const matchesCluster = clusterFilter(replica.state, cluster);
      if (trigger !== "") requireTrigger(scopedContext(who, context).replica.state, cluster, trigger);
      const runs = [...replica.state.runs.values()].filter(
        (run) => matchesCluster(run.cluster) && (trigger === "" || run.trigger === trigger),
      );
      const newest = runs.reverse().slice(0, limit || DEFAULT_RUNS_LIMIT);
      return { runs: newest.map((run) => runView(run, replica.state)) };
    },

    // Runs a trigger manually, previews the run, or sends test notifications.
    runTrigger: async (request, call) => {
      const requester = requesterOf(request, call);
      await replica.readBarrier();
      const trigger = requireConfiguredTrigger(replica.state, request);
      const { cluster, id, actions, env, runOn } = trigger;
      const commands = runOn?.kind === "agents" ? runOn.commands.map(describeAgentCommand) : [];
      const command = { type: "runTrigger", cluster, trigger: id } as const;
      const next = previewCommand(replica.state, command);
      // If a run is already queued on a host, the event is merged into that run.
      const run = [...next.runs.values()].findLast(({ eventIndex }) => eventIndex === next.index);
      if (run !== undefined && request.isTest) {
        const event = `${JSON.stringify({ test: TEST_MESSAGE, ...(JSON.parse(eventJson(run)) as JsonObject) })}\n`;
        const tested = actions.map((action) => testAction(action, event, { context, signal: call.signal }));
        const results = await Promise.all(tested);
        // A repaired Alertmanager gets its alerts now, which also clears the warning.
        if (context.alerts !== undefined && context.alerts.failures().length > 0)
          void context.alerts.resend();
        return { actions: [...results, ...commands.map(skipped)], event };
      }
      if (run !== undefined && request.isDryRun) {
        const scoped = scopedContext(call.who, context);
        const headline = headlineOf(headlineInputOf(scoped, statusProblemsOf(scoped)));
        const planned = actions.map((action) => ({
          does: describeAction(action),
          env: isMessageAction(action) ? {} : redactedEnvironment(run, { env }, action, headline),
        }));
        const onAgents = commands.map((summary) => ({ does: summary, env: eventVariables(run, headline) }));
        return { actions: [...planned, ...onAgents], event: eventJson(run) };
      }
      await requireFeature(context, "triggerActions", "manual trigger runs");
      const hosts = hostsOf(replica.state, trigger);
      return proposeOnce(context, requester, command, (index) => ({
        run: hosts === null ? `${index}.0` : "",
      }));
    },
  };
}

/** @throws ClusterduckError NOT_FOUND */
function requireConfiguredTrigger(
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
  const summary = describeAction(action);
  if (!isMessageAction(action)) return skipped(summary);
  const { runAction } = await import("../../../common/triggers/run-action.js");
  const timeoutMs = Math.min(action.timeoutMs, TEST_MAX_MS);
  const { isSuccess, outputTail, error } = await runAction(
    { ...action, timeoutMs },
    { key: `test_${ulid()}`, env: { HEADLINE: TEST_MESSAGE }, input: event, clock: context.clock, signal },
  );
  return { does: summary, outcome: isSuccess ? "succeeded" : "failed", outputTail, error };
}

function skipped(summary: string): MessageInitShape<typeof TriggerActionSchema> {
  return {
    does: summary,
    outcome: "skipped",
    error: "Commands are not run in a test, because they could have real effects",
  };
}

/** An action's environment, with every value hidden except the event's variables: the others may be secrets. */
function redactedEnvironment(
  run: RunRecord,
  trigger: Pick<TriggerConfig, "env">,
  action: ActionConfig,
  headline: string,
): Record<string, string> {
  const withoutEnv = "inheritEnv" in action ? { ...action, env: {}, inheritEnv: false } : action;
  const eventEnv = environmentOf(run, { env: {} }, withoutEnv, process.env, headline);
  const all = environmentOf(run, trigger, action, process.env, headline);
  return Object.fromEntries(
    Object.entries(all).map(([name, value]) => [name, eventEnv[name] === value ? value : "(hidden)"]),
  );
}
