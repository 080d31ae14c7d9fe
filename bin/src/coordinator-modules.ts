import type { CoordinatorModule } from "../../coordinator/module.js";
import { discoveryCoordinatorModule } from "../../modules/discovery/coordinator-module.js";
import { kubernetesCoordinatorModule } from "../../modules/kubernetes/coordinator-module.js";
import { poolsCoordinatorModule } from "../../modules/pools/coordinator-module.js";
import { redisCoordinatorModule } from "../../modules/redis/coordinator-module.js";
import { restartCoordinatorModule } from "../../modules/restart/coordinator-module.js";

/** The modules of duck-coordinator. Each is loaded when it is first needed. */
export const COORDINATOR_MODULES: readonly CoordinatorModule[] = [
  redisCoordinatorModule,
  kubernetesCoordinatorModule,
  restartCoordinatorModule,
  discoveryCoordinatorModule,
  poolsCoordinatorModule,
];
