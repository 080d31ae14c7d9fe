import { readdir, unlink } from "node:fs/promises";
import { join } from "node:path";

import type { Clock } from "../../../common/async/clock.js";
import { raceDeadline, withDeadline } from "../../../common/async/deadline.js";
import type { EnvoyResources } from "../../../common/model/envoy-resources.js";
import type { RequestCounters } from "../../../common/model/requests.js";
import { formatAddress } from "../../../common/model/address.js";
import { generationOf, markerOf } from "../../../common/model/generation.js";
import {
  unknownStatus,
  reloadRejected,
  type ProxyDriver,
  type ReloadContext,
  type ReloadOutcome,
  type RuntimeStatus,
} from "../file/driver.js";
import { readOrNull, stageFile } from "../file/disk/replace-file.js";
import { keepOriginal } from "../file/disk/originals.js";
import { throttleByCost } from "../file/health/health.js";
import { createFailedHostCheck } from "./failed-hosts.js";
import { getFromEnvoy, queryEnvoy } from "./admin.js";
import type { EnvoyAdminStatus } from "./admin.js";
import {
  xdsFolderOf,
  isGeneratedBootstrap,
  isResourceFile,
  refreshedSecrets,
  toXdsFiles,
} from "./xds-files.js";
import type { XdsFile } from "./xds-files.js";
import { hostRequestsIn } from "./host-requests.js";

/** Envoy reads a file within milliseconds, but a listener may have to wait for its certificate. */
const LOAD_TIMEOUT_MS = 5_000;
const POLL_MS = 5;
/** How long a file stays in place for an Envoy that cannot be queried. */
const UNVERIFIED_LOAD_MS = 500;
/** A hung Envoy must not delay its own health report. */
const HOSTS_WAIT_MS = 500;
const HOSTS_PAUSE_MAX_MS = 5_000;

/**
 * File-based xDS: splits the file `rendered` into resource files and moves them to the paths that Envoy watches. Envoy
 * loads each file independently, and keeps the previous version of one that it rejects.
 */
export function createFileXds(options: {
  /** Envoy's bootstrap file. */
  readonly path: string;
  readonly balancer: string;
  readonly rendered: string;
  readonly clock: Clock;
}): Pick<ProxyDriver, "link" | "reload" | "unreachableServers" | "requests"> {
  const { path, rendered, clock } = options;

  /** Reads and splits the rendered file. Null if it is missing or cannot be parsed. */
  async function readRendered(): Promise<{
    text: string;
    steps: readonly (readonly XdsFile[])[];
    admin: string;
  } | null> {
    const text = await readOrNull(rendered);
    if (text === null) return null;
    const currentClusters = await readOrNull(join(xdsFolderOf(path), "clusters.json"));
    try {
      return { text, steps: toXdsFiles(text, options, currentClusters), admin: adminAddressOf(text) };
    } catch {
      return null;
    }
  }

  async function inspect(): Promise<RuntimeStatus> {
    const wanted = await readRendered();
    if (wanted === null) return unknownStatus("notConfigured", "no configuration has been written yet");
    const files = wanted.steps.flat();
    const [changed] = await changedOnDisk(files);
    if (changed !== undefined)
      return unknownStatus("failed", `"${changed.path}" was modified or deleted outside clusterduck`);
    if (wanted.admin === "")
      return unknownStatus("notConfigured", 'set "admin" so that clusterduck can query Envoy');
    const running = await queryEnvoy(wanted.admin);
    if (typeof running === "string") return unknownStatus("failed", running);
    const [missing] = notLoadedBy(running, files);
    const isMatched = missing === undefined;
    const marker = isMatched ? markerOf(generationOf(wanted.text)) : "";
    return {
      kind: "known",
      running: { worker: null, marker, isNewerThanFile: false },
      isMatched,
      difference: isMatched ? "" : `Envoy has not loaded "${missing.path}"`,
      commands: 0,
      note: "",
    };
  }

  async function reload({ isForced = false }: ReloadContext): Promise<ReloadOutcome> {
    const wanted = await readRendered();
    if (wanted === null) return reloadRejected(`"${rendered}" was modified while it was being applied`);
    const { steps, admin } = wanted;
    const files = steps.flat();
    const refusal = isForced ? await refreshSecrets(admin, files) : null;
    const before = admin === "" ? null : await queryEnvoy(admin);
    const isUnreachable = typeof before === "string";
    const stale = new Set(await changedOnDisk(files));
    if (before !== null && !isUnreachable) for (const file of notLoadedBy(before, files)) stale.add(file);
    if (!isGeneratedBootstrap((await readOrNull(path)) ?? "", path)) await keepOriginal(path);
    for (const step of steps) await moveAll(step.filter((file) => stale.has(file)));
    await removeUnusedFiles(path, files);

    if (refusal !== null) return refusal;
    if (before === null) return { kind: "reloaded", isVerified: true };
    if (isUnreachable)
      return {
        kind: "notRunning",
        problem: `${before}; check that Envoy was started with "envoy -c ${path}"`,
      };
    return awaitLoaded(admin, before, files);
  }

  /** Makes Envoy read its certificates again. Returns the failure, if any. */
  async function refreshSecrets(admin: string, files: readonly XdsFile[]): Promise<ReloadOutcome | null> {
    const variants = refreshedSecrets(files);
    if (variants.length === 0) return null;
    const before = admin === "" ? "" : await queryEnvoy(admin);
    await moveAll(variants);
    if (typeof before === "string") return clock.sleep(UNVERIFIED_LOAD_MS).then(() => null);
    const outcome = await awaitLoaded(admin, before, variants);
    return outcome.kind === "rejected" ? outcome : null;
  }

  function awaitLoaded(
    admin: string,
    before: EnvoyAdminStatus,
    files: readonly XdsFile[],
  ): Promise<ReloadOutcome> {
    return withDeadline(clock, LOAD_TIMEOUT_MS, async (expired) => {
      for (;;) {
        const current = await queryEnvoy(admin);
        if (typeof current === "string") return { kind: "notRunning", problem: current };
        const [missing] = notLoadedBy(current, files);
        if (missing === undefined) return { kind: "reloaded", isVerified: true };
        const rejected = [...current.rejections].find(
          ([prefix, count]) => count > (before.rejections.get(prefix) ?? 0),
        );
        if (rejected !== undefined)
          return reloadRejected(
            `Envoy rejected the update of ${rejected[0]}; see Envoy's log for the reason`,
          );
        if (current.warming.has(missing.version)) {
          const problem = `Envoy cannot load the certificate named in "${missing.path}"; check that the file exists and that Envoy can read it`;
          return reloadRejected(problem);
        }
        if (expired.aborted) {
          const problem = `Envoy did not load "${missing.path}" within ${LOAD_TIMEOUT_MS / 1_000} s; check that it was started with "envoy -c ${path}"`;
          return reloadRejected(problem);
        }
        await clock.sleep(POLL_MS);
      }
    });
  }

  const findFailedHosts = createFailedHostCheck(clock);
  let failedHosts: readonly string[] = [];
  let requests: RequestCounters | null = null;
  const checkHosts = throttleByCost(
    clock,
    async () => {
      const text = (await readOrNull(rendered)) ?? "";
      const admin = /"(health_checks|outlier_detection|http_filters)"/.test(text) ? adminAddressOf(text) : "";
      const clusters = admin === "" ? "" : await getFromEnvoy(admin, "/clusters").catch(() => "");
      failedHosts = findFailedHosts(clusters);
      requests = clusters === "" ? null : hostRequestsIn(clusters);
      return failedHosts;
    },
    HOSTS_PAUSE_MAX_MS,
  );

  return {
    link: { inspect, reconcile: inspect, worker: async () => null },
    reload,
    unreachableServers: () => raceDeadline(clock, HOSTS_WAIT_MS, checkHosts(), failedHosts),
    requests: async () => requests,
  };
}

function adminAddressOf(text: string): string {
  const { admin } = JSON.parse(text) as EnvoyResources;
  if (admin === undefined) return "";
  const { address, port_value: port } = admin["socket_address"] as { address: string; port_value: number };
  return formatAddress({ kind: "tcp", host: address, port });
}

function notLoadedBy({ versions, warming }: EnvoyAdminStatus, files: readonly XdsFile[]): readonly XdsFile[] {
  return files.filter(({ version }) => version !== "" && (!versions.has(version) || warming.has(version)));
}

async function changedOnDisk(files: readonly XdsFile[]): Promise<readonly XdsFile[]> {
  const texts = await Promise.all(files.map(({ path }) => readOrNull(path)));
  return files.filter(({ text }, at) => texts[at] !== text);
}

/** Envoy may run as any user, and these files contain no secrets, only the paths of certificates. */
const FILE_MODE = 0o644;

/** Limited because each replacement starts processes that copy attributes, and every cluster has a file. */
const CONCURRENT_MOVES = 16;

async function moveAll(files: readonly XdsFile[]): Promise<void> {
  for (let at = 0; at < files.length; at += CONCURRENT_MOVES) {
    const batch = files.slice(at, at + CONCURRENT_MOVES);
    await Promise.all(batch.map(async ({ path, text }) => (await stageFile(path, text, FILE_MODE)).commit()));
  }
}

/** Deletes the files of removed resources. This is safe because Envoy reads only files that are referenced. */
async function removeUnusedFiles(path: string, files: readonly XdsFile[]): Promise<void> {
  const folder = xdsFolderOf(path);
  const usedPaths = new Set(files.map((file) => file.path));
  const onDisk = (await readdir(folder)).filter(isResourceFile).map((file) => join(folder, file));
  await Promise.all(onDisk.filter((file) => !usedPaths.has(file)).map((file) => unlink(file)));
}
