import { constants } from "node:os";
import { systemClock } from "../common/async/clock.js";
import type { Clock } from "../common/async/clock.js";
import { moduleOptions } from "../common/config/checks/module.js";
import type { JsonObject } from "../common/config/model.js";
import { ModuleHost } from "../common/extension/module-host.js";
import type { HostResult } from "../common/extension/module-host.js";
import { inheritedEnvironment } from "../common/system/inherited-environment.js";
import { formatAddress } from "../common/model/address.js";
import type { Observation } from "../common/model/observation.js";
import type { Check, CheckContext } from "./check.js";
import { parseOptions } from "./parse-options.js";
import { reasonOfError } from "./socket-errors.js";

/** All checks of a module share its process. Key: its path. */
const hosts = new Map<string, { readonly host: ModuleHost; users: number }>();

/**
 * Check `module`: a JavaScript module that this process's own configuration names in `extensions`. What to load comes only
 * from there, never from a message.
 * @throws ClusterduckError CONFIG_INVALID for options that its schema refuses.
 */
export function createModuleCheck(context: CheckContext, clock: Clock = systemClock): Check {
  const { module: name, options } = parseOptions(moduleOptions, context.config);
  const { extensions, address, reach, node, config } = context;
  const path = Object.hasOwn(extensions, name) ? extensions[name] : undefined;
  if (path === undefined) return { run: async () => missing(name), close: () => undefined };
  const known = hosts.get(path) ?? { host: new ModuleHost(path, inheritedEnvironment(), clock), users: 0 };
  hosts.set(path, known);
  known.users += 1;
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
    run: async (signal) => {
      const startedAtMs = clock.monotonicMs();
      const answer = await known.host.call(
        { part: "check", wish: "run", options, subject },
        // Before its time is up: a module that hangs says nothing about the node.
        { signal, pingAfterMs: config.timeoutMs / 2 },
      );
      return toObservation(answer, name, clock.monotonicMs() - startedAtMs);
    },
    close: () => {
      if (!isOpen) return;
      isOpen = false;
      known.users -= 1;
      if (known.users > 0) return;
      hosts.delete(path);
      known.host.close();
    },
  };
}

function toObservation(answer: HostResult, name: string, latencyMs: number): Observation {
  if (answer.kind === "done") {
    const { degraded } = (answer.value ?? {}) as { readonly degraded?: unknown };
    return typeof degraded === "string"
      ? { outcome: "degraded", reason: "mismatch", detail: degraded, latencyMs }
      : { outcome: "passed", latencyMs };
  }
  const detail = answer.error;
  if (answer.kind === "broken" || answer.isBug === true) {
    const ours = `extension "${name}": ${detail}`;
    return { outcome: "inconclusive", reason: "internal", detail: ours, latencyMs };
  }
  const { code = "" } = answer;
  const known = reasonOfError(Object.assign(new Error(detail), { code }));
  if (!known.isObserverFault) return { outcome: "failed", reason: known.reason, detail, latencyMs };
  // No descriptors left, or a resolver that does not answer, is this host's fault; with a code of its own the module judges.
  const isHosts = known.reason !== "internal" || Object.hasOwn(constants.errno, code);
  return isHosts
    ? { outcome: "inconclusive", reason: known.reason, detail, latencyMs }
    : { outcome: "failed", reason: "mismatch", detail, latencyMs };
}

function missing(name: string): Observation {
  const detail = `module "${name}" is not in agent.extensions on this host. Add it to this host's configuration file`;
  return { outcome: "inconclusive", reason: "internal", detail, latencyMs: 0 };
}
