import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { raceDeadline } from "../../../common/async/deadline.js";
import { readOrEmpty } from "../../../common/system/read-or-empty.js";
import type { ApplierOptions } from "../applier.js";
import type { ProxyDriver } from "./driver.js";
import { throttleByCost } from "./health/health.js";

/** A slower check keeps its last result, so that a hung proxy does not delay its own health report. */
const WAIT_MS = 500;
const PAUSE_MAX_MS = 10_000;

/** Returns a function that collects `ProxyHealth.faults`. Cheap enough to run every second. Never throws. */
export function createFaultCheck(
  proxy: ProxyDriver,
  options: Pick<ApplierOptions, "target" | "clock">,
): () => Promise<readonly string[]> {
  const { clock } = options;
  const queries = (proxy.faultChecks ?? []).map((check) => throttleByCost(clock, check, PAUSE_MAX_MS));
  const checks = [createCertificateWatch(proxy, options), ...queries];
  let results: readonly (readonly string[])[] = [];
  return async () => {
    results = await Promise.all(
      checks.map((check, at) =>
        raceDeadline(
          clock,
          WAIT_MS,
          check().catch(() => []),
          results[at] ?? [],
        ),
      ),
    );
    return results.flat();
  };
}

/** The fix may be in a file that is not watched, so a failed validation is repeated. */
const RECHECK_MS = 30_000;
/** Limits the cost for a proxy with thousands of certificates. */
const PAUSE_PER_FILE_MS = 5;

/**
 * Returns a check that validates the installed configuration again when one of its TLS files changes. A renewal
 * changes no generation, and the proxy serves the old certificate until it expires or a restart fails.
 */
export function createCertificateWatch(
  { certificates }: Pick<ProxyDriver, "certificates">,
  { target, clock }: Pick<ApplierOptions, "target" | "clock">,
): () => Promise<readonly string[]> {
  const configs = [target.path, ...target.extraFiles];
  let listed = { stamp: "", files: [] as readonly string[] };
  let checked = { stamp: "", atMs: 0, isValid: true, faults: [] as readonly string[] };
  let polled = "";
  let nextPollMs = 0;
  let isValidating = false;

  async function validate(stamp: string): Promise<void> {
    isValidating = true;
    const result = await certificates?.validate(new AbortController().signal).catch(() => null);
    const faults =
      result?.kind === "invalid" && result.isInterrupted !== true
        ? [`The proxy cannot reload or restart with the files on disk: ${result.problem}`]
        : [];
    checked = { stamp, atMs: clock.monotonicMs(), isValid: result?.kind === "valid", faults };
    isValidating = false;
  }

  return async () => {
    if (certificates === undefined) return [];
    const configStamp = await stampOf(configs);
    if (configStamp !== listed.stamp) {
      const texts = await Promise.all(configs.map(readOrEmpty));
      listed = {
        stamp: configStamp,
        files: texts[0] === "" ? [] : [...new Set(texts.flatMap(certificates.filesOf))],
      };
    }
    if (listed.files.length === 0) return [];
    if (clock.monotonicMs() < nextPollMs) return checked.faults;
    const files = (await Promise.all(listed.files.map(filesAt))).flat();
    nextPollMs = clock.monotonicMs() + files.length * PAUSE_PER_FILE_MS;
    const stamp = await stampOf(files);
    const isDue =
      stamp !== checked.stamp || (!checked.isValid && clock.monotonicMs() - checked.atMs >= RECHECK_MS);
    // A renewal writes in several steps, so the files must be unchanged for one poll. A slow validator delays no poll.
    if (isDue && stamp === polled && !isValidating) void validate(stamp);
    polled = stamp;
    return stamp === checked.stamp ? checked.faults : [];
  };
}

/** A certificate path may name a directory, whose own timestamp stays when a file in it is overwritten. */
async function filesAt(path: string): Promise<readonly string[]> {
  return [path, ...(await readdir(path).catch(() => [])).map((name) => join(path, name))];
}

async function stampOf(files: readonly string[]): Promise<string> {
  const stats = await Promise.all(files.map((file) => stat(file).catch(() => null)));
  return stats.map((each) => `${each?.ino} ${each?.size} ${each?.ctimeMs}`).join();
}
