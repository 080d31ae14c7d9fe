/** Verifies that Sentinel clients have an address to ask once the Sentinels stop monitoring. */
import { messageOf } from "../../common/errors.js";
import { isLocalAddress } from "../../common/net/loopback.js";
import type { GetStatusResponse } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { CliSession } from "../client/session.js";
import { sendOnce } from "./resp-client.js";
import type { RespTarget } from "./resp-client.js";
import { VERIFIABLE_LEVEL, waitUntilClear, warnOf } from "./steps.js";
import type { Obstacle } from "./steps.js";

const HINT =
  "Set coordinator.sentinel or agent.sentinel to an address that the clients reach, and add it to their Sentinel lists";
const AGENTS_NAMED_MAX = 5;

/** Prints the endpoints. Returns an obstacle if clients would have neither an endpoint nor a load balancer. */
export function reportEndpoints(
  session: CliSession,
  status: GetStatusResponse,
  names: readonly string[],
  sentinels: readonly RespTarget[],
): readonly Obstacle[] {
  const warn = (message: string): void => warnOf(session, [{ message, hint: HINT }]);
  const addresses = coordinatorEndpoints(status);
  const agents = status.agents.filter(({ servesSentinel }) => servesSentinel).map(({ id }) => `agent ${id}`);
  const all = [...addresses, ...(agents.length > AGENTS_NAMED_MAX ? [`${agents.length} agents`] : agents)];
  if (all.length > 0) {
    session.io.out(`clusterduck serves Sentinel clients at ${all.join(", ")}\n`);
    const isLocalOnly = agents.length === 0 && addresses.every(isLocalAddress);
    if (isLocalOnly && !sentinels.every(({ address }) => isLocalAddress(address)))
      warn("Sentinel clients on other hosts cannot reach a loopback address");
    return [];
  }
  if (status.featureLevel < VERIFIABLE_LEVEL) {
    warn("the coordinators are too old to report whether they serve Sentinel clients");
    return [];
  }
  const missing = [
    {
      message:
        "no coordinator or agent serves Sentinel clients, so they would not find the primary after the takeover",
      hint: `${HINT}. If the clients find the primary in another way, pass --without-endpoint`,
    },
  ];
  const isRouted = names.every((name) =>
    status.clusters.some((each) => each.name === name && each.balancers.length > 0),
  );
  if (isRouted) warnOf(session, missing);
  return isRouted ? [] : missing;
}

/** Asks the coordinators for the primaries as a client of the Sentinels would. Returns what they do not name. */
export async function queryEndpoints(
  session: CliSession,
  status: GetStatusResponse,
  names: readonly string[],
  { login, tls }: RespTarget,
): Promise<readonly Obstacle[]> {
  const results = coordinatorEndpoints(status).map((address) =>
    waitUntilClear(session, async () => {
      try {
        const target = { address, login, tls };
        for (const name of names) {
          const primary = await sendOnce("Sentinel", target, "SENTINEL", "get-master-addr-by-name", name);
          const message = `the Sentinel endpoint ${address} names no primary for ${name}`;
          if (primary === null) return [{ message, hint: `Run duckctl explain ${name}` }];
        }
      } catch (thrown) {
        // Clients may have another login or another route than duckctl.
        warnOf(session, [
          {
            message: `a client with the Sentinels' login and TLS settings cannot use clusterduck's endpoint from this host (${messageOf(thrown)})`,
            hint: "Check that listen, username, password_file and tls in coordinator.sentinel fit the clients",
          },
        ]);
      }
      return [];
    }),
  );
  return (await Promise.all(results)).flat();
}

function coordinatorEndpoints({ coordinators }: GetStatusResponse): readonly string[] {
  return coordinators.flatMap(({ sentinelAddress, state }) =>
    state === "missing" ? [] : sentinelAddress || [],
  );
}
