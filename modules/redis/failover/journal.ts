/** Writes one cluster's failover records: the intent before a promotion, the outcome, and the steps for operators. */
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { Replica, Requester } from "../../../coordinator/replica/replica.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { assertAccepted } from "../../../coordinator/replica/replica.js";
import { allows } from "../../../coordinator/state/features.js";
import type {
  FailoverEnd,
  FailoverRecord,
  FailoverStep,
  ReplicationEvidence,
} from "../../../coordinator/state/failover/model.js";
import type { PrimaryChoice } from "./view.js";

export type JournalOptions = {
  readonly cluster: string;
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly clock: Clock;
  readonly logger: Logger;
};

type Note = Omit<Extract<Command, { type: "noteFailover" }>, "type" | "id" | "steps">;

export class Journal {
  readonly #options: JournalOptions;
  /** Buffered steps, which `flush` commits off the critical path. A leader crash loses only this text. */
  #steps: FailoverStep[] = [];
  #lostBytes: number | undefined;
  /** The record that `#steps` belong to. Null if none has begun yet. */
  #recordId: string | null = null;

  constructor(options: JournalOptions) {
    this.#options = options;
  }

  step(text: string): void {
    if (this.#steps.at(-1)?.text !== text) this.#steps.push({ atMs: this.#options.clock.wallMs(), text });
  }

  recordLoss(bytes: number): void {
    this.#lostBytes = Math.max(bytes, this.#lostBytes ?? 0);
  }

  /** Later steps belong to this record. */
  attachTo(recordId: string): void {
    this.#recordId = recordId;
  }

  /** Commits the intent to change the primary. @throws ClusterduckError as `Replica.propose`, or CONFLICT. */
  async begin(
    change: Pick<FailoverRecord, "from" | "to"> & Omit<PrimaryChoice, "addr" | "by">,
    { by, requestId }: Requester,
  ): Promise<FailoverRecord> {
    const { cluster, replica } = this.#options;
    if (this.#recordId !== null) await this.flush();
    const { result, position } = await replica.propose(
      { type: "beginFailover", cluster, ...change },
      by,
      requestId,
    );
    assertAccepted(result);
    const record = replica.state.failovers.get(String(position.index));
    if (record === undefined)
      throw new ClusterduckError("CONFLICT", "An earlier attempt of this request was already applied");
    this.#recordId = record.id;
    return record;
  }

  /** Commits the outcome: completed or aborted. @throws as `begin`. */
  async end(
    record: FailoverRecord,
    {
      confirmedWrites,
      ...end
    }: Omit<FailoverEnd, "atMs"> & Pick<FailoverRecord, "confirmedWrites"> & { readonly term?: number },
    replication?: ReplicationEvidence,
  ): Promise<void> {
    const { replica, logger } = this.#options;
    const { id, cluster, from, to } = record;
    const evidence = replication !== undefined && this.#allowsEvidence() ? { replication } : {};
    const { result } = await replica.propose(
      { type: "endFailover", id, ...end, ...evidence, ...(confirmedWrites && { confirmedWrites }) },
      "leader",
    );
    assertAccepted(result);
    this.#recordId = id;
    const fields = { cluster, from: from ?? record.replaced ?? null, to, ...end };
    if (end.isDone) logger.info("failover.done", fields);
    else logger.warn("failover.undone", fields);
  }

  /** Commits the collected steps. Steps towards a change that was never begun are dropped. Never throws. */
  async flush(): Promise<void> {
    const [id, steps, lostBytes] = [this.#recordId, this.#steps, this.#lostBytes];
    [this.#recordId, this.#steps, this.#lostBytes] = [null, [], undefined];
    if (id === null || (steps.length === 0 && lostBytes === undefined)) return;
    await this.note(id, steps, lostBytes === undefined ? {} : { lostBytes }).catch((thrown: unknown) =>
      this.#options.logger.warn("failover.not_noted", { id, message: messageOf(thrown) }),
    );
  }

  /** Commits additions to a record, except fields that the feature level forbids. @throws as `Replica.propose`. */
  async note(id: string, steps: readonly FailoverStep[], note: Note): Promise<void> {
    const { replica } = this.#options;
    const { backup: _backup, replication: _replication, ...older } = note;
    const fields = this.#allowsEvidence() ? note : older;
    if (!allows(replica.state, "failoverSteps") || (steps.length === 0 && Object.keys(fields).length === 0))
      return;
    await replica.propose({ type: "noteFailover", id, steps, ...fields }, "leader");
  }

  #allowsEvidence(): boolean {
    return allows(this.#options.replica.state, "replicationEvidence");
  }
}
