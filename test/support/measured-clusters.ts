/** A measurement store in virtual time, with the clusters `web` and `cache` of three nodes each. */
import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";

import type { CallContext } from "../../common/grpc/service.js";
import type { NodeRef } from "../../common/model/node.js";
import type { Observation } from "../../common/model/observation.js";
import { measurementsMethod } from "../../coordinator/api/methods/measurements-method.js";
import { MeasurementStore } from "../../coordinator/measurements/measurement-store.js";
import {
  GetMeasurementsRequestSchema,
  GetMeasurementsResponseSchema,
} from "../../proto/gen/clusterduck/v1/history_pb.js";
import { clusterOf, nodeOf } from "./cluster-config.js";
import { aCheck, aReport } from "./decision-fixtures.js";
import { machineReplica } from "./machine-replica.js";
import { VirtualClock } from "./virtual-clock.js";

export const MEASURED_START_MS = Date.UTC(2026, 0, 1);

export function measuredNode(cluster: string, index: number): NodeRef {
  return { cluster, addr: `10.0.0.${index}:6379` };
}

export async function measuredClusters(startMs = MEASURED_START_MS) {
  const clock = new VirtualClock();
  clock.stepWall(startMs - clock.wallMs());
  const replica = machineReplica(clock);
  /** @param sizes The number of nodes of each cluster. */
  const configure = async (sizes: Readonly<Record<string, number>>): Promise<void> => {
    const clusters = Object.entries(sizes).map(([name, length]) => {
      const nodes = Array.from({ length }, (_, index) => nodeOf(measuredNode(name, index + 1).addr));
      return [name, clusterOf({ name, nodes, checks: [aCheck({ type: "info" })] })] as const;
    });
    const config = { clusters: Object.fromEntries(clusters), balancers: {} };
    const text = { yaml: JSON.stringify(sizes), source: "api", fileHash: "", ifRevision: null } as const;
    await replica.propose({ type: "applyConfig", config, ...text }, "api:test");
  };
  await configure({ web: 3, cache: 3 });
  const store = new MeasurementStore(replica, clock);
  const observe = (node: NodeRef, observation: Observation, observer = "a1"): void =>
    store.record(observer, [aReport(node, observation, clock.monotonicMs())]);
  const method = measurementsMethod({ replica, clock, measurements: store });
  return {
    clock,
    replica,
    store,
    configure,
    observe,
    pass: (node: NodeRef, latencyMs: number): void => observe(node, { outcome: "passed", latencyMs }),
    /** Calls GetMeasurements as a viewer of `clusters`, by default of all. */
    get: async (
      request: MessageInitShape<typeof GetMeasurementsRequestSchema>,
      clusters: readonly string[] | null = null,
    ) => {
      const call = { who: { role: "viewer", clusters } } as CallContext;
      const response = await method(create(GetMeasurementsRequestSchema, request), call);
      return create(GetMeasurementsResponseSchema, response);
    },
  };
}
