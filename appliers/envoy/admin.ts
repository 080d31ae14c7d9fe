import { systemClock } from "../../common/async/clock.js";
import { withDeadline } from "../../common/async/deadline.js";
import { messageOf } from "../../common/errors.js";

/** What an Envoy runs, as its own page says. */
export type Running = {
  /** Of all that it took from files. */
  readonly versions: ReadonlySet<string>;
  /** Of certificates that it says to have taken, but has not: what it refused once it takes for known the next time. */
  readonly unloaded: ReadonlySet<string>;
  /** How often it has refused something, by what it is. */
  readonly refusals: ReadonlyMap<string, number>;
};

const TIMEOUT_MS = 2_000;
const STATS = "/stats?filter=(version_text|update_rejected)$";
const UNLOADED = "/config_dump?resource=dynamic_warming_secrets";

/** @returns in words, when it does not answer. */
export async function askEnvoy(address: string): Promise<Running | string> {
  const get = (path: string): Promise<string> =>
    withDeadline(systemClock, TIMEOUT_MS, async (signal) =>
      (await fetch(`http://${address}${path}`, { signal })).text(),
    );
  try {
    const text = await get(STATS);
    const secrets = /^sds\./m.test(text) ? await get(UNLOADED) : "";
    const refusals = [...text.matchAll(/^(.*)\.update_rejected: (\d+)$/gm)];
    return {
      versions: new Set([...text.matchAll(/\.version_text: "(.*)"$/gm)].map(([, version = ""]) => version)),
      unloaded: new Set([...secrets.matchAll(/"version_info": "(.*)"/g)].map(([, version = ""]) => version)),
      refusals: new Map(refusals.map(([, what = "", times]) => [what, Number(times)])),
    };
  } catch (thrown) {
    const reason = thrown instanceof Error && thrown.cause !== undefined ? thrown.cause : thrown;
    return `Cannot reach Envoy's admin interface at ${address}: ${messageOf(reason)}`;
  }
}
