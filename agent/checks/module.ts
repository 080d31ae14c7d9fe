import { constants } from "node:os";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import { moduleOptions } from "../../common/config/checks/module.js";
import type { JsonObject } from "../../common/config/json.js";
import { ModuleHost } from "../../common/extension/module-host.js";
import type { HostResult } from "../../common/extension/module-host.js";
import { systemError } from "../../common/errors.js";
import { inheritedEnvironment } from "../../common/system/inherited-environment.js";
import { formatAddress } from "../../common/model/address.js";
import type { Observation } from "../../common/model/observation.js";
import type { HealthCheck, CheckContext } from "./check.js";
import { parseOptions } from "./parse-options.js";
import { withStatedRole } from "./reported-role.js";
import { observerFault, reasonOfError } from "./socket-errors.js";

/** Module host processes by module path. All checks that use a module share one process. */
const hosts = new Map<string, { readonly host: ModuleHost; users: number }>();

/**
 * The `module` check: runs a JavaScript module listed in `extensions`. The module's path comes only from this process's
 * configuration file, never from the network.
 * @throws ClusterduckError CONFIG_INVALID for invalid options.
 */
export function createModuleCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  const { module: name, options, roles } = parseOptions(moduleOptions, context.config);
  const { extensions, address, reach, node, config, logger, onOutput } = context;
  const path = Object.hasOwn(extensions, name) ? extensions[name] : undefined;
  if (path === undefined) return { run: async () => unknownModule(name), close: () => undefined };
  const shared = hosts.get(path) ?? {
    host: new ModuleHost(path, inheritedEnvironment(), clock, logger),
    users: 0,
  };
  hosts.set(path, shared);
  shared.users += 1;
  const subject: JsonObject = {
    cluster: node.cluster,
    addr: formatAddress(address),
    name: address.kind === "tcp" ? address.host : "",
    ...(reach.kind === "tcp"
      ? { host: reach.host, port: reach.port }
      : { host: "", port: 0, path: reach.path }),
  };
  let isOpen = true;
  return {
    isConnectionless: true,
    run: async (signal) => {
      const startedAtMs = clock.monotonicMs();
      const response = await shared.host.call(
        { part: "check", wish: "run", options, subject },
        // Detect a hung module before the check times out, so that the hang does not count against the node.
        { signal, pingAfterMs: config.timeoutMs / 2, onOutput },
      );
      const observation = toObservation(response, name, clock.monotonicMs() - startedAtMs);
      if (roles !== true || response.kind !== "done") return observation;
      const { role } = (response.value ?? {}) as { readonly role?: unknown };
      return withStatedRole(observation, role, 'return { role: "primary" } or { role: "replica" }');
    },
    close: () => {
      if (!isOpen) return;
      isOpen = false;
      shared.users -= 1;
      if (shared.users > 0) return;
      hosts.delete(path);
      shared.host.close();
    },
  };
}

function toObservation(response: HostResult, name: string, latencyMs: number): Observation {
  if (response.kind === "done") {
    const { degraded } = (response.value ?? {}) as { readonly degraded?: unknown };
    if (typeof degraded === "string")
      return { outcome: "degraded", reason: "mismatch", detail: degraded, latencyMs };
    return response.warning === undefined
      ? { outcome: "passed", latencyMs }
      : { outcome: "passed", warnings: [`extension "${name}": ${response.warning}`], latencyMs };
  }
  const detail = response.error;
  if (response.kind === "broken" || response.isBug === true)
    return observerFault(`extension "${name}": ${detail}`, latencyMs);
  const { code = "" } = response;
  const { reason, isObserverFault } = reasonOfError(systemError(code, detail));
  if (!isObserverFault) return { outcome: "failed", reason, detail, latencyMs };
  // System errors (no file descriptors, resolver timeout) are this host's fault. Any other error code is the module's
  // way to fail the node.
  const isLocalFault = reason !== "internal" || Object.hasOwn(constants.errno, code);
  return isLocalFault
    ? { outcome: "inconclusive", reason, detail, latencyMs }
    : { outcome: "failed", reason: "mismatch", detail, latencyMs };
}

function unknownModule(name: string): Observation {
  const detail = `module "${name}" is not in agent.extensions on this host. Add it to this host's configuration file`;
  return observerFault(detail);
}
