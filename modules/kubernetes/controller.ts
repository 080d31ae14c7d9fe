/** Runs the tasks that update Kubernetes objects while this coordinator is the leader. Failover never waits for it. */
import { repeatEvery, repeatWithPause } from "../../common/async/repeat.js";
import type { KubernetesConfig } from "../../common/config/schema/modules/kubernetes.js";
import { messageOf } from "../../common/errors.js";
import type { NodeRef } from "../../common/model/node.js";
import type { ReplicatedLog } from "../../coordinator/log/replicated-log.js";
import type { Replica } from "../../coordinator/replica/replica.js";
import { currentPrimary } from "../../coordinator/state/failover/primary.js";
import { KubernetesApi } from "./api-client.js";
import { awaitScaleDown, coordinatorScaling } from "./coordinator-scaling.js";
import type { ObjectTask, TaskContext } from "./object-task.js";
import { PrimaryService } from "./primary-service.js";
import { problemReporter } from "./problem-reporter.js";
import { ReplicaService } from "./replica-service.js";
import { scaledDownServers, serverScaling } from "./server-scaling.js";
import { TaskLoop } from "./task-loop.js";
import type { CoordinatorCore } from "../../coordinator/module.js";

type Options = Pick<TaskContext, "viewOf" | "addressesOf" | "clock" | "logger"> & {
  readonly id: string;
  readonly config: KubernetesConfig;
  readonly env: Readonly<NodeJS.ProcessEnv>;
  readonly log: ReplicatedLog;
  readonly replica: Replica;
  readonly membership: CoordinatorCore["membership"];
};

export type KubernetesController = {
  stoppingWith(node: NodeRef): Promise<readonly string[]>;
  beforeStop(): Promise<void>;
  close(): void;
};

const POLL_MIN_MS = 2_000;
/** With many clusters, the interval grows so that ten objects are reconciled per second. */
const POLL_PER_TASK_MS = 100;
/** How often the desired state is compared and problems are reported. Neither sends a request. */
const CHECK_EVERY_MS = 250;

export function startKubernetes(options: Options): KubernetesController {
  const { config, env, log, replica, clock } = options;
  const { statefulSet } = config;
  const api = new KubernetesApi(config, env, clock);
  let current: { readonly term: number; readonly stop: () => void } | null = null;
  const onLeadership = (): void => {
    const { isLeader, term } = log.leadership();
    if (isLeader && current?.term === term) return;
    current?.stop();
    current = isLeader ? { term, stop: startTerm(options, api, term) } : null;
  };
  const unsubscribe = log.onLeadership(onLeadership);
  onLeadership();
  return {
    stoppingWith: async ({ cluster, addr }) => {
      const target = config.clusters.find((each) => each.cluster === cluster);
      const needsSuccessor = currentPrimary(replica.state, cluster)?.node.addr === addr;
      return target !== undefined && needsSuccessor ? scaledDownServers(target, { api, replica, clock }) : [];
    },
    beforeStop: async () => {
      if (statefulSet !== null) await awaitScaleDown({ ...options, statefulSet }, { api, clock });
    },
    close: () => {
      unsubscribe();
      current?.stop();
      api.close();
    },
  };
}

/** Returns a function that stops the tasks. */
function startTerm(options: Options, api: KubernetesApi, term: number): () => void {
  const { replica, log, clock, logger } = options;
  const stopping = new AbortController();
  const { signal } = stopping;
  const confirmLeadership = async (): Promise<void> => {
    await replica.readBarrier();
    const now = log.leadership();
    if (!now.isLeader || now.term !== term) throw new Error("This coordinator is not the leader");
  };
  const context = { ...options, api, term, signal, confirmLeadership };
  const tasks = tasksOf(options, context);
  const pollMs = Math.max(POLL_MIN_MS, tasks.length * POLL_PER_TASK_MS);
  const loops = tasks.map((task) => new TaskLoop(task, context, pollMs));
  const check = (): void => {
    for (const loop of loops) void loop.check();
  };
  const report = problemReporter(loops, context);
  const cleanups = [
    replica.onApplied(({ command }) => {
      if (command?.type === "endFailover") check();
    }),
    repeatEvery(clock, CHECK_EVERY_MS, check),
    repeatWithPause(clock, CHECK_EVERY_MS, () =>
      report().catch((thrown: unknown) =>
        logger.debug("kubernetes.not_reported", { message: messageOf(thrown) }),
      ),
    ),
  ];
  return () => {
    stopping.abort();
    for (const cleanup of cleanups) cleanup();
  };
}

function tasksOf(
  { id, log, membership, config: { statefulSet, clusters } }: Options,
  context: TaskContext,
): readonly ObjectTask[] {
  const tasks: ObjectTask[] = [];
  for (const { primaryService, replicaService, ...target } of clusters) {
    if (primaryService !== null)
      tasks.push(new PrimaryService({ ...target, service: primaryService }, context));
    if (replicaService !== null)
      tasks.push(new ReplicaService({ ...target, service: replicaService }, context));
    tasks.push(serverScaling(target, context));
  }
  if (statefulSet !== null) tasks.push(coordinatorScaling({ id, log, membership, statefulSet }, context));
  return tasks;
}
