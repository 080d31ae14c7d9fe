/**
 * Stand-ins for the modules that a build leaves out. Their methods and routes fail with UNIMPLEMENTED. Whatever else
 * needs such a module is an error in the status and the log: the coordinator must keep running, because only it can
 * change the replicated state that has the need.
 */
import type { Closers } from "../../common/async/closers.js";
import { plansFailover } from "../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { CoordinatorConfig } from "../../common/config/schema/coordinator.js";
import { missingModuleError } from "../../common/daemon/module-set.js";
import type { ControlMethod } from "../../common/grpc/control-methods.js";
import type { Hello } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { TierService } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ModuleRoute } from "../api/context.js";
import type { AgentLink } from "../fleet/agent-link.js";
import type {
  CoordinatorCore,
  CoordinatorHooks,
  CoordinatorModule,
  CoordinatorModuleName,
} from "../module.js";
import type { StateView } from "../state/model.js";
import { unfinishedRestart } from "../state/restarts/rules.js";
import { shouldRun } from "../state/nodes/pool-servers.js";

/** A module's share of the public interface, and the description of what needs the module, if anything does. */
type ModuleOutline = {
  readonly methods?: readonly ControlMethod[];
  readonly peerMethods?: readonly (keyof typeof TierService.method)[];
  readonly routes?: readonly Omit<ModuleRoute, "respond">[];
  readonly needOf?: (state: StateView, config: CoordinatorConfig) => string | undefined;
  readonly needOfAgent?: (hello: Hello) => string | undefined;
};

const OUTLINES: Readonly<Record<CoordinatorModuleName, ModuleOutline>> = {
  redis: {
    methods: ["promoteNode", "resyncNode", "checkFailover", "listFailovers"],
    peerMethods: ["probeCluster", "relayLease"],
    needOf: (state, { sentinel }) =>
      sentinel === null
        ? ofCluster(state, "The failover", ({ failover }) => plansFailover(failover))
        : "coordinator.sentinel",
    needOfAgent: ({ answersSentinel }) => (answersSentinel ? "The Sentinel listener" : undefined),
  },
  kubernetes: {
    needOf: (_state, { kubernetes }) => (kubernetes === undefined ? undefined : "coordinator.kubernetes"),
  },
  restart: {
    methods: ["startRestart", "controlRestart", "listRestarts"],
    needOf: (state) =>
      ofCluster(state, "The rolling restart", ({ name }) => unfinishedRestart(state, name) !== undefined),
  },
  discovery: {
    routes: [{ path: "/sd/prometheus", authorizeAs: "listNodes" }],
    needOfAgent: ({ answersDiscovery, wantsCatalog }) =>
      answersDiscovery || wantsCatalog ? "The service discovery" : undefined,
  },
  pools: {
    needOf: (state) =>
      ofCluster(state, "The pool", ({ pool }) => pool !== undefined) ??
      ([...state.poolServers.values()].some(shouldRun) ? "A running pool server" : undefined),
  },
};

export function standInFor(name: CoordinatorModuleName): CoordinatorModule {
  const { methods = [], peerMethods = [], routes = [] } = OUTLINES[name];
  const refuse = (what: string) => (): Promise<never> => Promise.reject(missingModuleError(name, what));
  const handlersOf = (names: readonly string[]) => () =>
    Object.fromEntries(names.map((method) => [method, refuse(`Method ${method}`)]));
  return {
    name,
    isNeeded: () => true,
    load: async () => (core, closers) => reportNeeds(name, core, closers),
    methods: handlersOf(methods),
    peerMethods: handlersOf(peerMethods),
    routes: routes.map((route) => ({ ...route, respond: refuse(`Route ${route.path}`) })),
  };
}

function reportNeeds(
  module: CoordinatorModuleName,
  { replica, config, logger }: CoordinatorCore,
  closers: Closers,
): CoordinatorHooks {
  const { needOf, needOfAgent } = OUTLINES[module];
  const needsOfAgents = new Map<AgentLink, string>();
  const currentError = () => {
    const need = needOf?.(replica.state, config) ?? [...needsOfAgents.values()][0];
    return need === undefined ? undefined : missingModuleError(module, need);
  };
  let logged: string | undefined;
  const logChange = (): void => {
    const message = currentError()?.message;
    if (message !== undefined && message !== logged) logger.error("module.missing", { module, message });
    logged = message;
  };
  closers.add(replica.onApplied(logChange));
  closers.add(replica.onReplaced(logChange));
  logChange();
  return {
    connect: (link) => {
      const need = needOfAgent?.(link.hello);
      if (need === undefined) return {};
      needsOfAgents.set(link, `${need} of agent "${link.id}"`);
      link.ended.addEventListener("abort", () => needsOfAgents.delete(link), { once: true });
      logChange();
      return {};
    },
    observedProblems: () => {
      const error = currentError();
      if (error === undefined) return [];
      const { message, hint = "" } = error;
      return [{ severity: "error", subject: `coordinator ${config.id}`, message, hint }];
    },
  };
}

function ofCluster(
  state: StateView,
  what: string,
  isUsed: (cluster: ClusterConfig) => boolean,
): string | undefined {
  const cluster = Object.values(state.config.value.clusters).find(isUsed);
  return cluster && `${what} of cluster "${cluster.name}"`;
}
