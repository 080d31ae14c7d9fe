import type { ProxyType } from "../../common/config/proxies/proxy-rules.js";
import type { Applier, ApplierFactory, ApplierOptions } from "./applier.js";
import { createEnvoyApplier } from "./envoy/applier.js";
import { createHaproxyApplier } from "./haproxy/applier.js";
import { createNginxApplier } from "./nginx/applier.js";
import { createTemplateApplier } from "./template/applier.js";

const APPLIERS: Readonly<Record<ProxyType, (options: ApplierOptions) => Applier>> = {
  envoy: createEnvoyApplier,
  haproxy: createHaproxyApplier,
  nginx: createNginxApplier,
  template: createTemplateApplier,
};

/** Returns a factory of appliers for every kind of proxy. They persist their state in `stateDir`. */
export function createAppliers(
  options: Pick<ApplierOptions, "stateDir" | "clock" | "logger">,
): ApplierFactory {
  return (proxy) => APPLIERS[proxy.kind]({ ...options, ...proxy });
}
