/** The seam between the coordinator's core and its modules. `bin/src/coordinator-modules.ts` lists them. */
import type { Registry } from "prom-client";
import type { Clock } from "../common/async/clock.js";
import type { Closers } from "../common/async/closers.js";
import type { ClusterConfig } from "../common/config/schema/cluster.js";
import type { CoordinatorConfig } from "../common/config/schema/coordinator.js";
import type { Environment } from "../common/config/yaml/expand.js";
import type { LazyModule, ModuleSet } from "../common/daemon/module-set.js";
import type { BoundService, ServiceHandlers } from "../common/grpc/service.js";
import type { Logger } from "../common/logging/logger.js";
import { memoizeByObject } from "../common/memoize.js";
import type { NodeRef } from "../common/model/node.js";
import type { Caller } from "../common/auth/roles.js";
import type { TlsIdentity } from "../common/tls/identity.js";
import type { DrainStatus } from "../common/model/restart.js";
import type { TierService } from "../proto/gen/clusterduck/v1/tier_pb.js";
import type { ApiHooks, ControlContext, ControlHandlers, ModuleRoute } from "./api/context.js";
import type { Chore } from "./state/commands.js";
import type { ChoreInput } from "./decide/loop/chore-runner.js";
import type { DecisionLoop } from "./decide/loop/decision-loop.js";
import type { InboundMessage, LinkHooks } from "./fleet/agent-link.js";
import type { Fleet } from "./fleet/fleet.js";
import type { ReplicatedLog } from "./log/replicated-log.js";
import type { TierWatch } from "./members/health/tier-watch.js";
import type { OwnIdentity } from "./members/identity.js";
import type { MemberClients } from "./members/member-clients.js";
import type { Replica } from "./replica/replica.js";
import type { StateView, NodeRecord } from "./state/model.js";

/** A module that is not in the daemon's list gets a stand-in from `main/stand-ins.ts`. */
export const COORDINATOR_MODULE_NAMES = ["redis", "kubernetes", "restart", "discovery", "pools"] as const;
export type CoordinatorModuleName = (typeof COORDINATOR_MODULE_NAMES)[number];

/**
 * The part of a module that is always loaded: when to start it, and its share of the public interface, which is the
 * same in every installation.
 */
export type CoordinatorModule<Hooks extends CoordinatorHooks = CoordinatorHooks> = LazyModule<
  CoordinatorCore,
  Hooks
> & {
  readonly name: CoordinatorModuleName;
  /** Called after every log entry until the module runs, so it must be cheap. */
  readonly isNeeded?: (state: StateView, config: CoordinatorConfig) => boolean;
  /** An agent's message waits for the start of the modules that it is for. */
  readonly isNeededFor?: (message: InboundMessage) => boolean;
  readonly methods?: (core: CoordinatorCore) => Partial<ControlHandlers>;
  /** The methods that other coordinators call. */
  readonly peerMethods?: (core: CoordinatorCore) => Partial<ServiceHandlers<typeof TierService>>;
  readonly routes?: readonly ModuleRoute[];
  readonly metrics?: (registry: Registry, core: CoordinatorCore) => void;
};

/** What a running module adds to the agents' streams, to the API and to the control loops. */
export type CoordinatorHooks = LinkHooks &
  ApiHooks & {
    /** Called with the nodes that this coordinator has just evaluated. */
    readonly onVoted?: (nodes: readonly NodeRef[]) => void;
    /** The commands that the leader should propose now. */
    readonly chores?: (input: ChoreInput) => readonly Chore[];
    /** Starts what the configuration file asks for, once the coordinator's ports are open. It stops before they close. */
    readonly serve?: (access: ControlAccess, closers: Closers) => Promise<void> | void;
    /** Runs at the planned stop of a tier member, while it may still be the leader. */
    readonly beforeStop?: () => Promise<void>;
  };

/** The control service with authorization and forwarding to the leader, and the audit log. */
export type ControlAccess = {
  readonly control: BoundService;
  readonly audit: (caller: Pick<Caller, "name" | "from">, what: string, why: string) => void;
};

/** What the core offers to a module. */
export type CoordinatorCore = {
  readonly config: CoordinatorConfig;
  readonly env: Environment;
  readonly identity: OwnIdentity;
  readonly log: ReplicatedLog;
  readonly replica: Replica;
  readonly fleet: Fleet & { readonly size: number };
  readonly decisions: Pick<DecisionLoop, "checkNow" | "repliesOf">;
  readonly api: ControlContext;
  readonly watch: Pick<TierWatch, "members">;
  readonly membership: {
    /** Rejects a call from a coordinator that was removed. @throws ClusterduckError PERMISSION_DENIED */
    readonly assertIsMember: (caller: TlsIdentity | null) => void;
    /** Removes a coordinator, on the leader. `by` is the author for the audit log. */
    readonly remove: (id: string, by: string) => Promise<void>;
  };
  readonly drains: {
    /** Which proxies and clients may still use a draining node. Only the leader knows. */
    readonly statusOf: (node: NodeRecord) => DrainStatus;
    /** Why a drain of the cluster's nodes may cut off requests that are shorter than its timeout. */
    readonly warningsOf: (cluster: string, drainTimeoutMs: number) => string[];
  };
  /** Clients for the other coordinators. Null for a standalone coordinator, and during the start. */
  readonly peers: () => Pick<MemberClients, "to"> | null;
  readonly modules: Pick<ModuleSet<CoordinatorCore, CoordinatorHooks>, "get" | "start"> & {
    /** True once the modules that the coordinator needed at its start are running. */
    readonly isOpen: boolean;
  };
  readonly clock: Clock;
  /** Its wall time is the leader's, for comparisons with committed timestamps. */
  readonly logClock: Clock;
  readonly logger: Logger;
};

/** Builds a cheap test of whether any configured cluster matches, for `isNeeded`. */
export function anyCluster(matches: (cluster: ClusterConfig) => boolean): (state: StateView) => boolean {
  const test = memoizeByObject((clusters: Readonly<Record<string, ClusterConfig>>) =>
    Object.values(clusters).some(matches),
  );
  return ({ config }) => test(config.value.clusters);
}
