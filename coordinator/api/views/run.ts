import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import type { RunSchema, TriggerSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { describeAction, describeAgentCommand } from "../../../common/triggers/describe-action.js";
import { isMessageAction } from "../../state/triggers/run-config.js";
import type { RunRecord, StateView } from "../../state/model.js";
import { currentRuns } from "../../state/triggers/host-runs.js";
import { reportedRun, runHostName } from "../../state/triggers/run-records.js";
import { coordinatorOf } from "../../triggers/run-owners.js";
import { optionalTime } from "../../../common/wire/values.js";

/** Converts the record of a trigger run to its API message. */
export function runView(
  run: RunRecord,
  { agents }: Pick<StateView, "agents">,
): MessageInitShape<typeof RunSchema> {
  const isAgentLost =
    run.outcome === "pending" && run.host?.kind === "agent" && agents.get(run.host.id)?.state === "lost";
  return {
    id: run.id,
    cluster: run.cluster,
    trigger: run.trigger,
    event: run.event.type,
    eventIndex: BigInt(run.eventIndex),
    outcome: run.outcome,
    createdAt: timestampFromMs(run.createdAtMs),
    startedAt: optionalTime(run.startedAtMs),
    finishedAt: optionalTime(run.finishedAtMs),
    exitCode: run.exitCode ?? undefined,
    signal: run.signal ?? "",
    outputTail: run.outputTail,
    error: isAgentLost
      ? "The agent is disconnected; it runs the trigger with the latest state when it reconnects"
      : run.error,
    attempts: run.attempts,
    host: hostText(run),
  };
}

/** Where the run executes. Empty if that is not known yet. */
function hostText({ host, startedBy }: RunRecord): string {
  if (host !== undefined) return runHostName(host);
  const id = coordinatorOf(startedBy);
  return id === undefined ? "" : runHostName({ kind: "coordinator", id });
}

/** The triggers of some clusters, with the outcome of each one's latest run. */
export function triggerViews(
  clusters: readonly ClusterConfig[],
  state: StateView,
): MessageInitShape<typeof TriggerSchema>[] {
  const runs = new Map<string, { count: number; last: RunRecord }>();
  for (const run of state.runs.values()) {
    const key = `${run.cluster}/${run.trigger}`;
    runs.set(key, { count: (runs.get(key)?.count ?? 0) + 1, last: run });
  }
  // If a trigger runs on several hosts, show the most urgent outcome.
  for (const run of currentRuns(state).map((each) => reportedRun(state.runs, each))) {
    const known = runs.get(`${run.cluster}/${run.trigger}`);
    if (known !== undefined && URGENCY[run.outcome] > URGENCY[known.last.outcome]) known.last = run;
  }
  return clusters.flatMap((cluster) =>
    cluster.triggers.map((trigger) =>
      triggerView(cluster.name, trigger, runs.get(`${cluster.name}/${trigger.id}`)),
    ),
  );
}

const URGENCY = { succeeded: 0, pending: 1, started: 2, failed: 3 } as const;

function triggerView(
  cluster: string,
  trigger: TriggerConfig,
  runs: { readonly count: number; readonly last: RunRecord } | undefined,
): MessageInitShape<typeof TriggerSchema> {
  const last = runs?.last;
  return {
    cluster,
    id: trigger.id,
    on: [...trigger.on],
    actions: [
      ...trigger.actions.map(describeAction),
      ...(trigger.runOn?.kind === "agents" ? trigger.runOn.commands.map(describeAgentCommand) : []),
    ],
    sendsMessages: trigger.actions.some(isMessageAction),
    runs: runs?.count ?? 0,
    lastOutcome: last?.outcome ?? "",
    lastAt: optionalTime(last?.finishedAtMs ?? last?.createdAtMs),
  };
}
