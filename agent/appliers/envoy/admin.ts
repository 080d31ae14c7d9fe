import { systemClock } from "../../../common/async/clock.js";
import { withDeadline } from "../../../common/async/deadline.js";
import { messageOf } from "../../../common/errors.js";

/** The configuration state that Envoy reports on its admin interface. */
export type EnvoyAdminStatus = {
  /** The versions of all resources that Envoy has loaded from files. */
  readonly versions: ReadonlySet<string>;
  /** Versions of secrets that are not loaded. Envoy reports a rejected one as accepted if it is resent. */
  readonly warming: ReadonlySet<string>;
  /** The `update_rejected` counters, by stat prefix. */
  readonly rejections: ReadonlyMap<string, number>;
};

const TIMEOUT_MS = 2_000;
const STATS_PATH = "/stats?filter=(version_text|update_rejected)$";
const WARMING_SECRETS_PATH = "/config_dump?resource=dynamic_warming_secrets";

/** Queries the state of Envoy's configuration. Returns an error message if the admin interface is unreachable. */
export async function queryEnvoy(address: string): Promise<EnvoyAdminStatus | string> {
  try {
    const text = await getFromEnvoy(address, STATS_PATH);
    const secrets = /^sds\./m.test(text) ? await getFromEnvoy(address, WARMING_SECRETS_PATH) : "";
    const rejections = [...text.matchAll(/^(.*)\.update_rejected: (\d+)$/gm)];
    return {
      versions: new Set([...text.matchAll(/\.version_text: "(.*)"$/gm)].map(([, version = ""]) => version)),
      warming: new Set([...secrets.matchAll(/"version_info": "(.*)"/g)].map(([, version = ""]) => version)),
      rejections: new Map(rejections.map(([, prefix = "", count]) => [prefix, Number(count)])),
    };
  } catch (thrown) {
    const reason = thrown instanceof Error && thrown.cause !== undefined ? thrown.cause : thrown;
    return `Cannot reach Envoy's admin interface at ${address}: ${messageOf(reason)}`;
  }
}

/** @throws If the admin interface is unreachable. */
export function getFromEnvoy(address: string, path: string): Promise<string> {
  return withDeadline(systemClock, TIMEOUT_MS, async (signal) =>
    (await fetch(`http://${address}${path}`, { signal })).text(),
  );
}
