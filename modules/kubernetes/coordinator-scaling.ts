/**
 * Removes the coordinators that a scale-down deletes, normally once they are gone. If the others alone are no quorum,
 * as from three to one, that would be too late: they are removed first, and delay their exit until then.
 */
import { majorityOf } from "../../common/model/majority.js";
import type { MemberStatus, ReplicatedLog } from "../../coordinator/log/replicated-log.js";
import type { ObjectTask, TaskContext } from "./object-task.js";
import { SCALE_RESOURCE } from "./objects.js";
import { beyondScale, podAt, podOrdinal } from "./pods.js";
import type { Scale } from "./pods.js";
import type { CoordinatorCore } from "../../coordinator/module.js";

type Member = Pick<MemberStatus, "id" | "address" | "role" | "silentMs">;
type Options = {
  readonly id: string;
  readonly statefulSet: string;
  readonly log: Pick<ReplicatedLog, "status" | "transferLeadership">;
  readonly membership: CoordinatorCore["membership"];
};

/** Shorter than the 10 s after which a coordinator is reported as lost. */
const GONE_AFTER_MS = 3_000;
/** Fits into a pod's default grace period of 30 s. */
const STOP_DELAY_MAX_MS = 20_000;

export function coordinatorScaling(
  { id, statefulSet, log, membership }: Options,
  { api, logger }: TaskContext,
): ObjectTask {
  return {
    object: `StatefulSet ${statefulSet}`,
    cluster: "",
    impact: () => ({
      severity: "warning",
      consequence: "Coordinators that a scale-down deletes still count for the quorum",
    }),
    reconcile: async (signal) => {
      for (;;) {
        const scale = await api.get(SCALE_RESOURCE, statefulSet, signal);
        const step = planScaleDown(log.status().members, id, scale);
        if (step === null) return;
        if (step.kind === "transfer") return log.transferLeadership(step.id);
        await membership.remove(step.id, `scale-down of ${statefulSet}`);
        logger.info("kubernetes.coordinator_removed", {
          coordinator: step.id,
          replicas: scale.spec.replicas,
        });
      }
    },
  };
}

export function planScaleDown(
  members: readonly Member[],
  leaderId: string,
  scale: Scale,
): { readonly kind: "remove" | "transfer"; readonly id: string } | null {
  const { surplus, remaining, losesQuorum } = split(members, scale);
  const isGone = ({ id, silentMs }: Member): boolean =>
    id !== leaderId && (silentMs ?? Infinity) >= GONE_AFTER_MS;
  const gone = surplus.find(isGone);
  if (gone !== undefined) return { kind: "remove", id: gone.id };
  const responding = remaining.filter((member) => !isGone(member));
  const [[next], [successor]] = [surplus, responding];
  if (
    !losesQuorum ||
    next === undefined ||
    successor === undefined ||
    responding.length < majorityOf(remaining.length)
  )
    return null;
  return surplus.some(({ id }) => id === leaderId)
    ? { kind: "transfer", id: successor.id }
    : { kind: "remove", id: next.id };
}

/** At a stop, waits while the leader needs this coordinator's vote to complete a scale-down. Never rejects. */
export async function awaitScaleDown(
  { id, statefulSet, log }: Options,
  { api, clock }: Pick<TaskContext, "api" | "clock">,
): Promise<void> {
  const untilMs = clock.monotonicMs() + STOP_DELAY_MAX_MS;
  const signal = AbortSignal.timeout(STOP_DELAY_MAX_MS);
  const read = () => api.get(SCALE_RESOURCE, statefulSet, signal).catch(() => null);
  const scale = (await read()) ?? (await read());
  if (scale === null) return;
  while (clock.monotonicMs() < untilMs) {
    const { surplus, losesQuorum } = split(log.status().members, scale);
    if (!losesQuorum || !surplus.some((member) => member.id === id)) return;
    await clock.sleep(100);
  }
}

function split(members: readonly Member[], { metadata: set, spec }: Scale) {
  const surplus = beyondScale(
    members,
    ({ address, id }) => podOrdinal(set.name, podAt(set, address, id)),
    spec.replicas,
  );
  const voters = members.filter(({ role }) => role === "voter");
  const remaining = voters.filter((member) => !surplus.includes(member));
  return { surplus, remaining, losesQuorum: remaining.length < majorityOf(voters.length) };
}
