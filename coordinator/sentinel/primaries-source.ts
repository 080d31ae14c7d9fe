import type { Clock } from "../../common/async/clock.js";
import { repeatEvery } from "../../common/async/repeat.js";
import { majorityOf } from "../../common/model/majority.js";
import { encodePrimaries } from "../../sentinel/wire.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../replica/replica.js";
import type { OwnIdentity } from "../members/identity.js";
import type { PrimariesSource } from "../fleet/agent-publisher.js";
import type { RedisClusters } from "./redis-clusters.js";
import { sentinelsOf } from "./sentinel-peers.js";

/** How often agents get offsets and reply times. Sentinel itself refreshes offsets every 10 s. */
const PROGRESS_EVERY_MS = 5_000;

/** The state that is streamed to agents, so that they can serve Sentinel clients. */
export function primariesSource({
  clusters,
  replica,
  log,
  identity,
  clock,
}: {
  readonly clusters: RedisClusters;
  readonly replica: Pick<Replica, "state" | "onApplied">;
  readonly log: Pick<ReplicatedLog, "members" | "onLeadership">;
  readonly identity: OwnIdentity;
  readonly clock: Clock;
}): PrimariesSource {
  const { state } = replica;
  return {
    current: () =>
      encodePrimaries(
        {
          position: { term: state.term, index: state.index },
          clusters: clusters.known.all,
          sentinels: sentinelsOf(state, identity.self()),
          quorum: majorityOf(log.members().length),
        },
        clock.monotonicMs(),
      ),
    onChange: (listener) => {
      const cleanups = [
        repeatEvery(clock, PROGRESS_EVERY_MS, listener),
        clusters.known.onChange(listener),
        log.onLeadership(listener),
        replica.onApplied(({ command }) => {
          if (command?.type === "setMember" || command?.type === "removeMember") listener();
        }),
      ];
      return () => {
        for (const cleanup of cleanups) cleanup();
      };
    },
  };
}
