import { dirname, resolve } from "node:path";

import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";
import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import type { Applier, ApplierOptions } from "../applier.js";
import { createFileApplier } from "../file/applier.js";
import type {
  ParsedProxyConfig,
  Endpoint,
  ProxyDriver,
  ReloadContext,
  ReloadOutcome,
} from "../file/driver.js";
import { checksumOf } from "../file/desired-file.js";
import { isHeaderLine } from "../file/disk/marker-block.js";
import { reloadByProcess } from "../reload-by-process.js";
import { validateStagedFile, validateIncludedFile } from "./validate.js";
import { isCutover } from "./cutover.js";
import { HalfClose } from "./half-close.js";
import { hostLines, isNginxMainFile, processLinesOf } from "./host-lines.js";
import { findUnresolved, readDnsError, restoreNames, disableNames } from "./host-names.js";
import { includedDirectives } from "./included-files.js";
import { checkNginxAlive, createProcessLink, notRunningError } from "./process-link.js";
import { SkipLoop } from "./skip/skip-loop.js";
import { replaceUpstreamServers, withoutSkipMarks } from "./skip/upstream-text.js";

/** Applier for one nginx. Without a runtime API, every change is a reload, verified in the process table. */
export function createNginxApplier(options: ApplierOptions): Applier {
  const { path } = options.target;
  let unresolved: ReadonlySet<string> = new Set();
  const skipping: SkipLoop = new SkipLoop(options, (signal) => applier.rewrite(signal));
  const applier = createFileApplier(
    driverOf(
      options,
      () => unresolved,
      (text) => skipping.checks.mark(text),
    ),
    options,
  );
  /** Reports an error while a server's host name is unresolved, so that the update is retried. */
  const withDnsError = async <Result extends { readonly error: string }>(result: Result): Promise<Result> =>
    result.error === "" ? { ...result, error: await readDnsError(path) } : result;
  return {
    apply: async (bundle, signal) => {
      const rendered = bundle.files.map(({ text }) => text).join("\n");
      skipping.checks.recheckReturning(rendered);
      [unresolved] = await Promise.all([findUnresolved(rendered), skipping.refresh()]);
      const outcome = await applier.apply(bundle, signal);
      await skipping.refresh();
      return withDnsError(outcome);
    },
    observe: async () => withDnsError(await applier.observe()),
    health: async () => {
      await skipping.refresh();
      return skipping.addTo(await applier.health());
    },
    close: () => skipping.close(),
  };
}

function driverOf(
  options: ApplierOptions,
  unresolved: () => ReadonlySet<string>,
  markSkipped: (text: string) => string,
): ProxyDriver {
  const { target } = options;
  const lines = hostLines(target);
  const mainFolder = dirname(target.extraFiles[0] ?? target.path);
  const halfClose = new HalfClose();
  return {
    kind: "nginx",
    link: createProcessLink(options),
    reservesSpace: true,
    read: parseConfig,
    isCutover,
    forHost: (text, kept) =>
      markSkipped(halfClose.forHost(lines.forHost(disableNames(text, unresolved()), kept))),
    withLocalChecks: markSkipped,
    isGenerated: (text) => /^# (nginx configuration|Upstreams) of clusterduck's balancer /m.test(text),
    linesToKeep: (text) => processLinesOf(text, target),
    asRendered: (text) => lines.asRendered(halfClose.asRendered(restoreNames(withoutSkipMarks(text)))),
    canRetry: () => halfClose.needsRetry,
    withServers: (good, wanted) =>
      markSkipped(replaceUpstreamServers(withoutSkipMarks(good), withoutSkipMarks(wanted))),
    validate: async (temporaryPath, signal) => {
      const validation = await validateStagedFile(target, temporaryPath, signal);
      halfClose.learnFrom(validation);
      return validation;
    },
    certificates: {
      filesOf: (text) =>
        [...directivesOf([text]), ...(includedDirectives([text], mainFolder, Infinity) ?? [])].flatMap(
          ([name = "", file = ""]) => (/_certificate(_key)?$/.test(name) ? resolve(mainFolder, file) : []),
        ),
      validate: async (signal) => {
        const main = await validateStagedFile(target, target.path, signal);
        return main.kind === "invalid" ? main : validateIncludedFile(target);
      },
    },
    endpoints: listenEndpointsOf,
    otherFiles: (text) =>
      text === "" || isNginxMainFile(text) ? [] : [target.extraFiles[0] ?? USUAL_MAIN_FILE],
    // nginx has no error counters, and counts connections only if configured to, so only check that it is alive.
    traffic: () => checkNginxAlive(target),
    reload: (context) => reload(target, context),
  };
}

const USUAL_MAIN_FILE = "/etc/nginx/nginx.conf";

async function reload(target: ProxyTargetConfig, context: ReloadContext): Promise<ReloadOutcome> {
  const { reload: method } = target;
  if (method.kind === "none" || method.kind === "master") return { kind: "skipped" };
  const check = await validateIncludedFile(target);
  if (check.kind === "invalid") return { kind: "rejected", problem: check.problem };
  // A crash leaves the pid file behind, and SIGHUP would kill an unrelated process that reuses the ID.
  if (method.kind === "pidFile" && (await context.worker()) === null)
    return { kind: "notRunning", problem: notRunningError(method.path) };
  return reloadByProcess("nginx", method, context);
}

function parseConfig(text: string): ParsedProxyConfig {
  const lines = text.split("\n").filter((line) => !isHeaderLine(line.trim()));
  return { servers: [], structure: checksumOf(lines.join("\n")) };
}

function listenEndpointsOf(text: string): readonly Endpoint[] {
  return [...text.matchAll(/^[ \t]*listen\s+(?:(\[[0-9A-Fa-f:.]+\]|[\w.-]+|\*):)?(\d{1,5})[\s;]/gm)].map(
    ([, host = "*", port]) => ({
      host: host === "*" ? "0.0.0.0" : host.replace(/^\[|\]$/g, ""),
      port: Number(port),
    }),
  );
}
