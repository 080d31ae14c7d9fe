import { GENERATION_VARIABLE } from "../../../common/model/generation.js";
import { withoutKept } from "../file/takeover.js";
import { createFileApplier } from "../file/applier.js";
import type { ProxyDriver } from "../file/driver.js";
import { reloadByProcess } from "../reload-by-process.js";
import { replaceServerLines } from "../replace-server-lines.js";
import type { Applier, ApplierOptions } from "../applier.js";
import { runtimeChannelOf } from "./cli.js";
import { bindEndpointsOf, haproxyTlsFilesOf, parseHaproxyConfig } from "./config-parser.js";
import { createDrainCounter } from "./draining.js";
import { excludedServers } from "./excluded-servers.js";
import { failedReloads, reloadByMaster } from "./master-reload.js";
import { privilegeLinesOf, withPrivileges } from "./privileges.js";
import { haproxyProcesses, findNewestWorker } from "./processes.js";
import { createProxyLink } from "./proxy-link.js";
import { RejectedServers, uncommentRejected } from "./rejected-servers.js";
import { withoutStaleCopies } from "./skipped-servers.js";
import { withoutStatsSocket, withStatsSocket } from "./stats-socket.js";
import { createCounterReader, queryTraffic } from "./traffic.js";
import { createUnreachableCheck } from "./unreachable-servers.js";
import { validateHaproxyConfig } from "./validate.js";

/** Matches a `backend` or `listen` section up to the start of the next section. */
const BACKEND = /^(?:backend|listen)[ \t]+(\S+)(?:[ \t].*)?\n(?:(?![a-z]|[ \t]*(?:backend|listen)\b).*\n)*/gm;

/** From 3.1 on, HAProxy forks the new worker before it reads the file. A worker that fails exits within this time. */
const SETTLE_MS = 500;

/** Applier for one HAProxy. Changes that the runtime API supports need no reload. */
export function createHaproxyApplier(options: ApplierOptions): Applier {
  return createFileApplier(haproxyDriver(options), options);
}

export function haproxyDriver({ target, clock }: Pick<ApplierOptions, "target" | "clock">): ProxyDriver {
  const rejected = new RejectedServers(clock);
  const { reload } = target;
  const channel = runtimeChannelOf(target);
  const link = createProxyLink(target);
  return {
    kind: "haproxy",
    reservesSpace: true,
    link,
    processes: haproxyProcesses(reload),
    read: parseHaproxyConfig,
    forHost: (text, kept = []) =>
      withPrivileges(withStatsSocket(rejected.commentOut(text), target.statsSocket), kept),
    isGenerated: (text) => text.includes(`setenv ${GENERATION_VARIABLE} `),
    linesToKeep: privilegeLinesOf,
    asRendered: (text) => withoutStatsSocket(uncommentRejected(withoutKept(text))),
    canRetry: () => rejected.hasNewRejections,
    beginUpdate: (isForced) => rejected.forgetIfExpired(isForced),
    omissions: { describe: () => rejected.omitted, isRetryDue: (onDisk) => rejected.isRetryDue(onDisk) },
    warnings: () => rejected.warnings,
    withServers: (lastGood, wanted) =>
      replaceServerLines(withoutStaleCopies(lastGood, wanted), wanted, BACKEND),
    validate: async (temporaryPath, signal) =>
      validateHaproxyConfig({
        ...target,
        temporaryPath,
        rejected,
        worker: await link.worker(),
        signal,
      }),
    certificates: {
      filesOf: haproxyTlsFilesOf,
      validate: async (signal) =>
        validateHaproxyConfig({ ...target, temporaryPath: target.path, worker: await link.worker(), signal }),
    },
    faultChecks: [
      ...(channel === null ? [] : [() => excludedServers(channel, target.path)]),
      ...(reload.kind === "master" ? [() => failedReloads(reload.socket)] : []),
    ],
    endpoints: bindEndpointsOf,
    traffic: channel === null ? null : () => queryTraffic(channel),
    unreachableServers: channel === null ? null : createUnreachableCheck(channel, clock),
    drainingConnections: channel === null ? null : createDrainCounter(channel, target, clock),
    ...(channel !== null && { requests: createCounterReader(channel, clock) }),
    otherFiles: () => target.extraFiles,
    wrongFileHint: `check that it was started with "-f ${target.path}". In a container, mount the directory instead of the file`,
    reload: (context, outage) => {
      if (reload.kind === "master") return reloadByMaster(reload.socket, context, reload.timeoutMs);
      const master = outage?.master ?? null;
      if (master === null) return reloadByProcess("haproxy", reload, context);
      // The runtime API is unreachable, so a new worker in the process table verifies the reload.
      const worker = (): Promise<string | null> => findNewestWorker(master);
      return reloadByProcess("haproxy", reload, { ...context, worker, settleMs: SETTLE_MS });
    },
  };
}
