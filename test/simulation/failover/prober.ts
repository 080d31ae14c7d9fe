import { MISSING_AFTER_MS } from "../../../coordinator/members/health/tier-health.js";
import { PROBE_TIMEOUT_MS } from "../../../modules/redis/api/peer-calls.js";
import type { CoordinatorProber } from "../../../modules/redis/readiness/coordinator-checks.js";
import type { FailoverNetwork } from "./network.js";
import type { SimulatedProcess } from "./process.js";
import type { SimulatedRedis } from "./redis.js";
import type { MemberModel } from "./tier-model.js";

const TIMEOUT_MS = 2_000;

type Options = {
  readonly network: FailoverNetwork;
  readonly servers: ReadonlyMap<string, SimulatedRedis>;
  readonly member: { readonly memberIds: readonly string[] };
  readonly coordinatorOf: (id: string) => { readonly member: Pick<MemberModel, "process" | "lastContactMs"> };
};

/** Lets each coordinator try to connect to the servers. A failed attempt, and the call to a paused coordinator, take as long as the real timeouts. */
export function simulatedProber(
  { network, servers, member, coordinatorOf }: Options,
  caller: SimulatedProcess,
): CoordinatorProber {
  const isCaller = (id: string): boolean => coordinatorOf(id).member.process.host === caller.host;
  const isMissing = (id: string): boolean =>
    !isCaller(id) && network.clock.monotonicMs() - coordinatorOf(id).member.lastContactMs >= MISSING_AFTER_MS;
  return {
    members: () =>
      member.memberIds
        .toSorted((left, right) => Number(isCaller(right)) - Number(isCaller(left)))
        .map((id) => ({ id, state: isMissing(id) ? "missing" : "answers", networkIdentity: id })),
    probe: async (id) => {
      const { process } = coordinatorOf(id).member;
      const reaches = (redis: SimulatedRedis): boolean =>
        network.reachesRedis(process.host, redis.host) && !redis.process.isDead;
      const failed = [...servers].filter(([, redis]) => !reaches(redis));
      const isSlow = failed.some(([, { host }]) => !network.reachesRedis(process.host, host));
      const hasResponded = await new Promise<boolean>((resolve) => {
        process.after(isSlow ? TIMEOUT_MS : 5, () => caller.run(() => resolve(true)));
        caller.after(process.isDead ? 5 : PROBE_TIMEOUT_MS, () => resolve(false));
      });
      if (!hasResponded || !network.connects(caller.host, process.host))
        throw new Error(`${id} did not respond`);
      return {
        backupError: "",
        servers: [...servers].map(([addr, redis]) => {
          const isUnreachable = !reaches(redis) && failed.some(([each]) => each === addr);
          const failure = isUnreachable ? "unreachable" : redis.process.isRunning ? "" : "connection";
          return { addr, runId: "", failure, error: "" };
        }),
      };
    },
  };
}
