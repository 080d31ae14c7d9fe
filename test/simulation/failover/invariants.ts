/** Assertions on what no client can see, such as leases. They apply to the named scenarios and to `npm run chaos -- --simulate`. */
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import type { LeaseResponse } from "../../../common/model/redis/lease.js";
import { primaryRecord } from "../../../coordinator/state/failover/primary.js";
import { must } from "../../support/violation.js";
import { failoverInProgress } from "../../../coordinator/state/failover/failover-records.js";
import { Exemptions } from "./exemptions.js";
import { FencingRules } from "./fencing-rules.js";
import type { SimulatedInstallation } from "./installation.js";
import type { FailoverNetwork } from "./network.js";
import { PromotionRules } from "./promotion-rules.js";
import type { PromotionRulesOptions } from "./promotion-rules.js";
import type { ClientSession } from "./redis-commands.js";
import type { RedisEvents, SimulatedRedis } from "./redis.js";
import { WriteLedger } from "./write-ledger.js";

export const SAMPLE_EVERY_MS = 100;

type InvariantsOptions = Pick<PromotionRulesOptions, "hasWaitedForData"> & {
  readonly network: FailoverNetwork;
  readonly installation: () => SimulatedInstallation;
  readonly policy: FailoverPolicy;
  readonly note: RedisEvents["note"];
  readonly onViolation: (violation: Error) => void;
  /** Whether a fault other than a cut keeps the leader from seeing or using the server now. */
  readonly isDisturbed?: (redis: SimulatedRedis) => boolean;
};

export class Invariants {
  readonly ledger: WriteLedger;
  readonly #options: InvariantsOptions;
  readonly #exemptions: Exemptions;
  readonly #fencing: FencingRules;
  readonly #promotions: PromotionRules;
  readonly #foreignRunIds = new Set<string | undefined>();
  readonly #sentMs = new Map<number, number>();
  readonly #disturbedMs = new Map<SimulatedRedis, number>();

  constructor(options: InvariantsOptions) {
    const { network, installation, policy } = options;
    const nowMs = (): number => network.clock.monotonicMs();
    const servers = () => installation().servers;
    const agentOf = (redis: SimulatedRedis) => installation().agentOf(redis);
    const exemptions = new Exemptions(network.clock, agentOf);
    this.#options = options;
    this.#exemptions = exemptions;
    this.#fencing = new FencingRules({
      nowMs,
      servers,
      agentOf,
      recordedRunId: () => primaryRecord(installation().state, installation().cluster)?.end.run,
    });
    this.ledger = new WriteLedger({ servers, exemptions, maxDiscardBytes: policy.maxDiscardBytes });
    this.#promotions = new PromotionRules({
      policy,
      hasWaitedForData: options.hasWaitedForData,
      ledger: this.ledger,
      exemptions,
      servers,
      committedPrimary: () => installation().committedPrimary,
      underWay: () => failoverInProgress(installation().state, installation().cluster),
      steadySinceMs: (redis) => {
        const { leader } = installation().tier;
        if (leader === null || network.firewalls.has(redis.host)) return nowMs();
        return Math.max(this.#disturbedMs.get(redis) ?? 0, network.uncutSinceMs(leader.id, redis.host));
      },
    });
  }

  /** For every server of the installation. */
  get events(): RedisEvents {
    const onChange = (): void => this.#check(() => this.#fencing.onChange());
    return {
      note: this.#options.note,
      onChange,
      onCommand: () => undefined,
      onStart: (redis) => this.#exemptions.onStart(redis),
      onWrite: (redis, entry) => {
        this.ledger.onWrite(redis, entry);
        this.#check(() => this.#fencing.onWrite(redis, this.#sentMs.get(entry.write) ?? redis.nowMs));
        onChange();
      },
      onRoleChange: (redis, primary, session) => {
        this.#check(() => this.#checkRoleChange(redis, primary, session));
        this.#exemptions.onRoleChange(redis, primary, session.isStranger === true);
      },
      onFullSync: (from, to) => {
        const { run } = from;
        const { onSent, onReceived } = this.ledger.watchFullSync(from, to);
        return {
          onSent,
          onReceived: (entries) =>
            this.#check(() => {
              onReceived(entries);
              const isOurs = this.#options.installation().servers.includes(from);
              if (from.run === run && isOurs) this.#fencing.onFullSync(from, to);
            }),
        };
      },
    };
  }

  /** For another application's server, which must also be passed to `distrust`. */
  get foreignEvents(): RedisEvents {
    const forbid = ({ addr }: SimulatedRedis, command: string): void =>
      this.#check(() => must(false, "a foreign server is not changed", () => `${addr} got ${command}`));
    return { ...this.events, onCommand: forbid, onRoleChange: (redis) => forbid(redis, "REPLICAOF") };
  }

  distrust({ runId }: SimulatedRedis): void {
    this.#foreignRunIds.add(runId);
  }

  onSend(write: number): void {
    this.#sentMs.set(write, this.#options.network.clock.monotonicMs());
  }

  onLease(redis: SimulatedRedis, response: LeaseResponse, requestedAtWorldMs: number): void {
    this.#check(() => this.#fencing.onLease(redis, response, requestedAtWorldMs));
  }

  /** Call it every `SAMPLE_EVERY_MS`. */
  sample(): void {
    const { network, isDisturbed } = this.#options;
    const installation = this.#options.installation();
    const { committedPrimary: primary, tier, servers } = installation;
    for (const redis of servers) if (isDisturbed?.(redis)) this.#disturbedMs.set(redis, redis.nowMs);
    if (primary === undefined) return;
    const { leader } = tier;
    // A primary that only its own host reaches has failed, even if the leader runs there.
    const isOpen = !network.blockedRedis.has(primary.host) && !network.firewalls.has(primary.host);
    const isReached = leader !== null && isOpen && network.reachesRedis(leader.id, primary.host);
    this.#promotions.sample(isReached ? leader.term : null);
    if (installation.unhealthyReason === "") this.#exemptions.onHealthy(primary);
    const isForeign = this.#foreignRunIds.has(installation.primaryRecord?.replication?.runId);
    this.#check(() =>
      must(!isForeign, "a foreign server is not trusted", () => "it is the committed primary"),
    );
  }

  #checkRoleChange(redis: SimulatedRedis, source: string | null, session: ClientSession): void {
    const exemptions = this.#exemptions;
    const { committedPrimary, state, cluster, servers } = this.#options.installation();
    // A command that the network delayed beyond its timeout was decided on an older state.
    const isExempt =
      session.isStranger === true || session.isAbandoned() || exemptions.isRacingStranger(redis);
    const isPromotion = source === null && !isExempt;
    // A stalled server may run an outdated command to resume just before the fence that follows it.
    const isChosen = redis === committedPrimary || redis.addr === failoverInProgress(state, cluster)?.to;
    const replaced = servers.filter(
      (other) =>
        isPromotion && isChosen && other !== redis && other.isConfirmed && !exemptions.isSetByStranger(other),
    );
    this.#fencing.onRoleChange(redis, replaced);
    if (isPromotion) this.#promotions.onPromotion(redis);
  }

  #check(rule: () => void): void {
    try {
      rule();
    } catch (thrown) {
      this.#options.onViolation(thrown as Error);
    }
  }
}
