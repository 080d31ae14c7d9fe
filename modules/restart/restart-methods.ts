import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { invalidArgument } from "../../common/errors.js";
import { RESTART_PARALLEL_MAX } from "../../common/model/restart.js";
import {
  readDrainTimeout,
  readTimeout,
  clusterFilter,
  requireCluster,
  readReason,
} from "../../coordinator/api/rpc/arguments.js";
import type { StartRestartRequest, RestartSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { RestartRecord, RestartSettings } from "../../coordinator/state/restarts/model.js";
import { newRestart } from "../../coordinator/state/restarts/rules.js";
import { RESTART_ACTIONS } from "../../coordinator/state/restarts/model.js";
import type { ControlHandlers } from "../../coordinator/api/context.js";
import {
  requireFeature,
  oncePerRequest,
  proposeFor,
  proposeOnce,
  requesterOf,
} from "../../coordinator/api/rpc/propose.js";
import { optionalTime } from "../../common/wire/values.js";
import type { RestartLoop } from "./restart-loop.js";
import type { CoordinatorCore } from "../../coordinator/module.js";

const DEFAULT_HEALTH_TIMEOUT_MS = 300_000;

/** The control methods that start, pause, resume, cancel and list rolling restarts. */
export function restartMethods(
  { api: context, drains }: Pick<CoordinatorCore, "api" | "drains">,
  restarts: Pick<RestartLoop, "prepare" | "waitingOf">,
): ControlHandlers<"startRestart" | "controlRestart" | "listRestarts"> {
  const { replica, clock } = context;
  const viewOf = (record: RestartRecord, details = restarts.waitingOf(record.id)) => ({
    ...restartView(record, details),
    warnings: record.endedAtMs === null ? drains.warningsOf(record.cluster, record.drainTimeoutMs) : [],
  });
  const respond = (record: RestartRecord | undefined) =>
    record === undefined ? {} : { restart: viewOf(record) };
  return {
    startRestart: async (request, call) => {
      const requester = requesterOf(request, call);
      const settings = readSettings(request);
      await replica.readBarrier();
      return oncePerRequest(replica, requester, "startRestart", {
        execute: async () => {
          requireCluster(replica.state, settings.cluster);
          await requireFeature(context, "restarts", "rolling restarts");
          const { command, remarks } = await restarts.prepare(settings);
          if (!request.isDryRun)
            return respond(replica.state.restarts.get(String(await proposeFor(context, requester, command))));
          const plan = newRestart(command, { index: 0, atMs: clock.wallMs(), by: requester.by });
          return { restart: { ...viewOf(plan, remarks), id: "", status: "planned" } };
        },
        replay: ({ index }) => respond(replica.state.restarts.get(String(index))),
      });
    },

    controlRestart: async (request, call) => {
      const requester = requesterOf(request, call);
      const { cluster } = request;
      const action = RESTART_ACTIONS.find((each) => each === request.action);
      if (action === undefined)
        throw invalidArgument(
          `action ${JSON.stringify(request.action)}`,
          `one of ${RESTART_ACTIONS.join(", ")}`,
        );
      await replica.readBarrier();
      requireCluster(replica.state, cluster);
      await requireFeature(context, "restarts", "rolling restarts");
      return proposeOnce(context, requester, { type: "controlRestart", cluster, action }, () =>
        respond([...replica.state.restarts.values()].findLast((each) => each.cluster === cluster)),
      );
    },

    listRestarts: async (request) => {
      const matchesCluster = clusterFilter(replica.state, request.cluster);
      const matching = [...replica.state.restarts.values()].filter(({ cluster }) => matchesCluster(cluster));
      return { restarts: matching.reverse().map((each) => viewOf(each)) };
    },
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
function readSettings(request: StartRestartRequest): RestartSettings {
  const { cluster, command, parallel } = request;
  if (!/^[^\s\p{Cc}]{1,200}$/u.test(command))
    throw invalidArgument(
      `command ${JSON.stringify(command.slice(0, 200))}`,
      "the name of an entry in agent.commands",
    );
  if (parallel > RESTART_PARALLEL_MAX)
    throw invalidArgument(`parallel ${parallel}`, `1 to ${RESTART_PARALLEL_MAX}`);
  return {
    cluster,
    command,
    parallel: Math.max(1, parallel),
    healthTimeoutMs: readTimeout("health timeout", request.healthTimeoutMs ?? DEFAULT_HEALTH_TIMEOUT_MS, 1),
    drainTimeoutMs: readDrainTimeout(request),
    reason: readReason(request),
  };
}

/** Converts the record of a rolling restart to its API message. `details` replace the notes, by the node's position. */
function restartView(
  { startedAtMs, endedAtMs, isReplicated: _isReplicated, by, nodes, ...restart }: RestartRecord,
  details: ReadonlyMap<number, string>,
): MessageInitShape<typeof RestartSchema> {
  return {
    ...restart,
    by: by.replace(/^api:/, ""),
    startedAt: timestampFromMs(startedAtMs),
    endedAt: optionalTime(endedAtMs),
    nodes: nodes.map(({ addr, formerAddr = "", agent, phase, sinceMs, note, outcome }, at) => ({
      addr,
      formerAddr,
      agent,
      phase,
      since: timestampFromMs(sinceMs),
      detail: details.get(at) ?? note,
      outputTail: phase === "failed" ? (outcome?.outputTail ?? "") : "",
    })),
  };
}
