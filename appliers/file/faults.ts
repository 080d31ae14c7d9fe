import { raceDeadline } from "../../common/async/deadline.js";
import type { ApplierOptions } from "../applier.js";
import { createCertificateWatch } from "./certificate-watch.js";
import type { ProxyDriver } from "./driver.js";
import { throttleByCost } from "./health.js";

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
