import { isIP } from "node:net";

import type { CheckType } from "../../common/config/checks/index.js";
import { ClusterduckError } from "../../common/errors.js";
import type { HealthCheck, CheckContext, CheckFactory } from "./check.js";
import { createExecCheck } from "./exec.js";
import { createLazyGrpcCheck } from "./grpc/lazy-check.js";
import { createHttpCheck } from "./http/http.js";
import { createBasicCheck } from "./redis/basic.js";
import { createModuleCheck } from "./module.js";
import { HostnameCheck } from "./hostname-check.js";
import { DnsCache } from "../../common/net/dns-cache.js";
import { ProxyHeaderCheck } from "./proxy-header-check.js";
import { createInfoCheck } from "./redis/info.js";
import { createTcpCheck } from "./tcp.js";
import { createWebsocketCheck } from "./websocket/websocket.js";

/** All check types. To add one, write its factory and its options schema, and add a line here. */
const FACTORIES: Readonly<Record<CheckType, CheckFactory>> = {
  basic: createBasicCheck,
  info: createInfoCheck,
  http: createHttpCheck,
  websocket: createWebsocketCheck,
  tcp: createTcpCheck,
  grpc: createLazyGrpcCheck,
  exec: createExecCheck,
  module: createModuleCheck,
};

/**
 * Creates a check of the configured type.
 * @throws ClusterduckError CONFIG_INVALID for options that cannot work on this host, or VERSION_UNSUPPORTED for a type
 * that only a newer coordinator knows.
 */
export function createHealthCheck(context: CheckContext): HealthCheck {
  const { config } = context;
  if (!Object.hasOwn(FACTORIES, config.type)) {
    throw new ClusterduckError(
      "VERSION_UNSUPPORTED",
      `Cannot run health check "${config.id}": this version does not support type ${JSON.stringify(config.type)}. Upgrade clusterduck on this host`,
    );
  }
  return config.trafficProxyProtocol === undefined
    ? createForAddress(context)
    : new ProxyHeaderCheck(context, createForAddress);
}

function createForAddress(context: CheckContext): HealthCheck {
  const { address, config } = context;
  const create = FACTORIES[config.type];
  // An `exec` command resolves host names itself.
  if (address.kind === "unix" || isIP(address.host) !== 0 || config.type === "exec") return create(context);
  return new HostnameCheck(context, address.host, create, sharedDnsCache);
}

const sharedDnsCache = new DnsCache();
