import { isIP } from "node:net";

import type { CheckType } from "../common/config/model.js";
import { ClusterduckError } from "../common/errors.js";
import type { Check, CheckContext, CheckFactory } from "./check.js";
import { createExecCheck } from "./exec.js";
import { createGrpcCheck } from "./grpc.js";
import { createHttpCheck } from "./http/http.js";
import { createBasicCheck } from "./redis/basic.js";
import { createModuleCheck } from "./module.js";
import { NamedCheck } from "./named-check.js";
import { Names } from "./names.js";
import { createInfoCheck } from "./redis/info.js";
import { createTcpCheck } from "./tcp.js";
import { createWebsocketCheck } from "./websocket/websocket.js";

/** Every check type. A new one is its file, its options, and a line here. */
const FACTORIES: Readonly<Record<CheckType, CheckFactory>> = {
  basic: createBasicCheck,
  info: createInfoCheck,
  http: createHttpCheck,
  websocket: createWebsocketCheck,
  tcp: createTcpCheck,
  grpc: createGrpcCheck,
  exec: createExecCheck,
  module: createModuleCheck,
};

/**
 * Makes a check of the type that its configuration names.
 * @throws ClusterduckError CONFIG_INVALID for options that cannot work here, VERSION_UNSUPPORTED for a type from a newer coordinator.
 */
export function createCheck(context: CheckContext): Check {
  const { address, config } = context;
  if (!Object.hasOwn(FACTORIES, config.type)) {
    throw new ClusterduckError(
      "VERSION_UNSUPPORTED",
      `Cannot run health check "${config.id}": this version does not support type ${JSON.stringify(config.type)}. Upgrade clusterduck on this host`,
    );
  }
  const create = FACTORIES[config.type];
  // A command connects by itself, if it does.
  if (address.kind === "unix" || isIP(address.host) !== 0 || config.type === "exec") return create(context);
  return new NamedCheck(context, address.host, create, names);
}

/** One answer serves all checks of a name. */
const names = new Names();
