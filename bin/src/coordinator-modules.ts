import type { CoordinatorModule } from "../../coordinator/module.js";
import { coordinatorDiscoveryModule } from "../../modules/discovery/coordinator-module.js";
import { coordinatorKubernetesModule } from "../../modules/kubernetes/coordinator-module.js";
import { coordinatorPoolsModule } from "../../modules/pools/coordinator-module.js";
import { coordinatorRedisModule } from "../../modules/redis/coordinator-module.js";
import { coordinatorRestartModule } from "../../modules/restart/coordinator-module.js";

/** The modules of duck-coordinator. Each is loaded when it is first needed. */
export const COORDINATOR_MODULES: readonly CoordinatorModule[] = [
  coordinatorRedisModule,
  coordinatorKubernetesModule,
  coordinatorRestartModule,
  coordinatorDiscoveryModule,
  coordinatorPoolsModule,
];
