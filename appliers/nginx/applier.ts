import { createHash } from "node:crypto";

import type { ProxyTargetConfig } from "../../common/config/model.js";
import type { Applier, ApplierOptions } from "../applier.js";
import { createFileApplier } from "../file/applier.js";
import type {
  ParsedProxyConfig,
  Endpoint,
  ProxyDriver,
  ReloadContext,
  ReloadOutcome,
} from "../file/driver.js";
import { encodeFile } from "../file/file-bytes.js";
import { isHeaderLine } from "../file/marker-block.js";
import { reloadByProcess } from "../reload-by-process.js";
import { replaceServerLines } from "../replace-server-lines.js";
import { checkAlone, checkInPlace } from "./check.js";
import { HalfClose } from "./half-close.js";
import { hostLines } from "./host-lines.js";
import { unknownNamesIn, waitingIn, withNames, withoutNames } from "./host-names.js";
import { askAlive, createProcessLink } from "./process-link.js";

/** Applies bundles to one nginx. It has no runtime API, so every change is a reload, proven by its processes. */
export function createNginxApplier(options: ApplierOptions): Applier {
  const { path } = options.target;
  let unknown: ReadonlySet<string> = new Set();
  const applier = createFileApplier(
    driverOf(options, () => unknown),
    options,
  );
  /** An error as long as a server waits for its name, so that it is tried again. */
  const complete = async <Result extends { readonly error: string }>(result: Result): Promise<Result> =>
    result.error === "" ? { ...result, error: await waitingIn(path) } : result;
  return {
    apply: async (bundle, signal) => {
      unknown = await unknownNamesIn(bundle.files.map(({ text }) => text).join("\n"));
      return complete(await applier.apply(bundle, signal));
    },
    observe: async () => complete(await applier.observe()),
    health: () => applier.health(),
  };
}

function driverOf(options: ApplierOptions, unknown: () => ReadonlySet<string>): ProxyDriver {
  const { target } = options;
  const lines = hostLines(target);
  const halfClose = new HalfClose();
  return {
    kind: "nginx",
    link: createProcessLink(options),
    read: readConfiguration,
    forHost: (text) => lines.forHost(halfClose.forHost(withoutNames(text, unknown()))),
    asRendered: (text) => lines.asRendered(halfClose.asRendered(withNames(text))),
    canRetry: () => halfClose.needsRetry,
    withServers: (good, wanted) => replaceServerLines(good, wanted, UPSTREAM),
    validate: async (temporaryPath, signal) => {
      const validation = await checkAlone(target, temporaryPath, signal);
      halfClose.learnFrom(validation);
      return validation;
    },
    endpoints: endpointsOf,
    // It counts connections where somebody has told it to, and errors nowhere.
    traffic: () => askAlive(target),
    reload: (context) => reload(target, context),
  };
}

const UPSTREAM = /^[ \t]*upstream[ \t]+(\S+)[ \t]*\{\n(?:(?![ \t]*\}).*\n)*/gm;

async function reload(target: ProxyTargetConfig, context: ReloadContext): Promise<ReloadOutcome> {
  const { reload: way } = target;
  if (way.kind === "none" || way.kind === "master") return { kind: "skipped" };
  const check = await checkInPlace(target);
  if (check.kind === "invalid") return { kind: "rejected", problem: check.problem };
  // A crash leaves the pid file behind, and SIGHUP would end whoever has that number now.
  if (way.kind === "pidFile" && (await context.worker()) === null)
    return {
      kind: "notRunning",
      problem: `nginx is not running: no nginx process matches pid file "${way.path}"`,
    };
  return reloadByProcess("nginx", way, context);
}

function readConfiguration(text: string): ParsedProxyConfig {
  const lines = text.split("\n").filter((line) => !isHeaderLine(line.trim()));
  return {
    servers: [],
    structure: createHash("sha256")
      .update(encodeFile(lines.join("\n")))
      .digest("hex"),
  };
}

/** TCP endpoints of the `listen` lines of a file. */
function endpointsOf(text: string): readonly Endpoint[] {
  return [...text.matchAll(/^[ \t]*listen\s+(?:(\[[0-9A-Fa-f:.]+\]|[\w.-]+|\*):)?(\d{1,5})[\s;]/gm)].map(
    ([, host = "*", port]) => ({
      host: host === "*" ? "0.0.0.0" : host.replace(/^\[|\]$/g, ""),
      port: Number(port),
    }),
  );
}
