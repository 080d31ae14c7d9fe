import type { MessageInitShape } from "@bufbuild/protobuf";
import type { ScheduledNode } from "../../checks/schedule.js";
import type { ClusterduckError } from "../../common/errors.js";
import type { Bundle } from "../../common/model/delivery.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeKey } from "../../common/model/node.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { Wakeup } from "../../common/wakeup.js";
import { encodeNode } from "../../common/wire/assignment.js";
import { encodeBundle } from "../../common/wire/bundle.js";
import { encodeLease } from "../../common/wire/lease.js";
import { decodeReport } from "../../common/wire/observation.js";
import type { LeaseResponse } from "../../common/model/lease.js";
import { fromDuration, invalid, toUint64 } from "../../common/wire/values.js";
import { encodeOrder } from "../../triggers/order.js";
import type { RunOrder } from "../../triggers/order.js";
import { sizeOf } from "../state/bounds.js";
import type {
  ConnectResponseSchema,
  ObservationBatch,
  Repeats,
} from "../../proto/gen/clusterduck/v1/agent_pb.js";

export type Response = MessageInitShape<typeof ConnectResponseSchema>;

/** For an agent that does not read: what was said before that is over anyway. */
const LEASES_MAX = 16;
/** What is to be said, asked when it can be sent. */
type Next = {
  readonly assignment: () => Response | null;
  readonly members: () => Response;
  /** Null: not now. */
  readonly primaries: () => Response | null;
  readonly poolOrders: () => Response;
  /** Null: not now, or nothing new. */
  readonly services: () => Response | null;
  readonly isLed: () => boolean;
};

type Probe = { readonly node: ScheduledNode; readonly durationMs: number };

/**
 * One live stream to an agent: what still has to be said, the newest word of each kind only. It is asked
 * for the next message when the last one has left, so an agent that does not read costs no memory.
 */
export class AgentConnection {
  readonly #wakeup = new Wakeup();
  readonly #ended = new AbortController();
  /** Key: balancer. */
  readonly #bundles = new Map<string, Bundle>();
  readonly #probes = new Map<NodeKey, Probe>();
  /** Key: the trigger. */
  readonly #runs = new Map<string, RunOrder>();
  readonly #leases: LeaseResponse[] = [];
  readonly observations = new ObservationReader();
  #hasWork = false;
  #hasMembers = false;
  #hasPrimaries = false;
  #hasPoolOrders = false;
  #hasServices = false;
  #acknowledge: number | null = null;
  #receipt: { readonly sequence: number; readonly isLed: boolean } | null = null;

  /** Why it ended; null while it lives. */
  get endedBy(): ClusterduckError | null {
    return this.#ended.signal.aborted ? (this.#ended.signal.reason as ClusterduckError) : null;
  }

  /** Aborts when the connection has ended, with the error as its reason. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  end(error: ClusterduckError): void {
    if (!this.#ended.signal.aborted) this.#ended.abort(error);
  }

  apply(bundle: Bundle): void {
    this.#bundles.set(bundle.balancer, bundle);
    this.#wakeup.wake();
  }

  run(order: RunOrder): void {
    this.#runs.set(order.start.trigger, order);
    this.#wakeup.wake();
  }

  probe(node: ScheduledNode, durationMs: number): void {
    this.#probes.set(nodeKey(node.node), { node, durationMs });
    this.#wakeup.wake();
  }

  lease(lease: LeaseResponse): void {
    this.#leases.push(lease);
    if (this.#leases.length > LEASES_MAX) this.#leases.shift();
    this.#wakeup.wake();
  }

  acknowledge(sequence: number): void {
    this.#acknowledge = sequence;
    this.#wakeup.wake();
  }

  /** Whether the last receipt has said this. */
  hasAcknowledged(sequence: number, isLed: boolean): boolean {
    return this.#receipt?.sequence === sequence && this.#receipt.isLed === isLed;
  }

  /** The assignment may have changed: `nextAssignment` is asked when it can be sent. */
  reassign(): void {
    this.#hasWork = true;
    this.#wakeup.wake();
  }

  /** The coordinators have changed. */
  tellMembers(): void {
    this.#hasMembers = true;
    this.#wakeup.wake();
  }

  /** Who leads the Redis clusters may have changed: `primaries` is asked when it can be sent. */
  tellPrimaries(): void {
    this.#hasPrimaries = true;
    this.#wakeup.wake();
  }

  /** The servers that it is to run for pools may have changed. */
  tellPoolOrders(): void {
    this.#hasPoolOrders = true;
    this.#wakeup.wake();
  }

  /** Where new traffic may go may have changed: `services` is asked when it can be sent. */
  tellServices(): void {
    this.#hasServices = true;
    this.#wakeup.wake();
  }

  /** Messages until the connection ends; then throws why. */
  async *messages(next: Next): AsyncGenerator<Response> {
    while (!this.ended.aborted) {
      const message = this.#next(next);
      if (message === null) await this.#wakeup.wait(this.ended);
      else yield message;
    }
    throw this.ended.reason;
  }

  /**
   * The most urgent first: who may take writes, who does, where traffic goes, a proxy's new configuration, a doubt, the work,
   * the receipt.
   */
  #next(next: Next): Response | null {
    const lease = this.#leases.shift();
    if (lease !== undefined) return { message: { case: "lease", value: encodeLease(lease) } };
    if (this.#hasPrimaries) {
      this.#hasPrimaries = false;
      const primaries = next.primaries();
      if (primaries !== null) return primaries;
    }
    if (this.#hasPoolOrders) {
      this.#hasPoolOrders = false;
      return next.poolOrders();
    }
    if (this.#hasServices) {
      this.#hasServices = false;
      const services = next.services();
      if (services !== null) return services;
    }
    for (const [balancer, bundle] of this.#bundles) {
      this.#bundles.delete(balancer);
      return { message: { case: "apply", value: encodeBundle(bundle) } };
    }
    for (const [trigger, order] of this.#runs) {
      this.#runs.delete(trigger);
      return { message: { case: "run", value: encodeOrder(order) } };
    }
    for (const [key, { node, durationMs }] of this.#probes) {
      this.#probes.delete(key);
      return { message: { case: "probe", value: { node: encodeNode(node), durationMs } } };
    }
    if (this.#hasWork) {
      this.#hasWork = false;
      const assignment = next.assignment();
      if (assignment !== null) return assignment;
    }
    if (this.#hasMembers) {
      this.#hasMembers = false;
      return next.members();
    }
    if (this.#acknowledge !== null) {
      const sequence = toUint64(this.#acknowledge);
      this.#receipt = { sequence: this.#acknowledge, isLed: next.isLed() };
      this.#acknowledge = null;
      return {
        message: { case: "acknowledgement", value: { sequence, isLeaderless: !this.#receipt.isLed } },
      };
    }
    return null;
  }
}

/** Checks on one stream that can be told in numbers: ten thousand nodes have some. Each costs a kilobyte or two here. */
export const NUMBERS_MAX = 65_536;
/** What these say, in characters of their JSON. */
const SAID_SIZE_MAX = 64 * 1024 * 1024;

/** Reads the batches of one stream, on which a check that sees the same as before sends a number and the times. */
export class ObservationReader {
  /** Key: the number. */
  readonly #said = new Map<number, ObservationReport>();
  #saidSize = 0;

  /**
   * The reports in the order they were made, as far as they are of one check.
   * @throws ClusterduckError INVALID_ARGUMENT for what no agent of ours sends.
   */
  read(batch: ObservationBatch, receivedAtMs: number): readonly ObservationReport[] {
    const reports = batch.repeats === undefined ? [] : this.#repeated(batch.repeats, receivedAtMs);
    for (const wire of batch.observations) {
      const report = decodeReport(wire, receivedAtMs);
      if (wire.number > NUMBERS_MAX)
        throw invalid(`an observation has the number ${wire.number}, expected at most ${NUMBERS_MAX}`);
      if (wire.number !== 0) this.#remember(wire.number, report);
      reports.push(report);
    }
    return reports;
  }

  #remember(number: number, report: ObservationReport): void {
    this.#saidSize += sizeOf(report) - sizeOf(this.#said.get(number));
    if (this.#saidSize > SAID_SIZE_MAX)
      throw invalid(`the agent's observations exceed ${SAID_SIZE_MAX} characters`);
    this.#said.set(number, report);
  }

  #repeated({ numbers, latencyMs, ageMs, consecutive }: Repeats, receivedAtMs: number): ObservationReport[] {
    const lengths = [numbers, latencyMs, ageMs, consecutive].map(({ length }) => length);
    if (new Set(lengths).size !== 1)
      throw invalid(`the lists in repeats have ${lengths.join(", ")} entries, expected equal lengths`);
    if (numbers.length > NUMBERS_MAX)
      throw invalid(`one batch repeats ${numbers.length} observations, expected at most ${NUMBERS_MAX}`);
    return numbers.map((number, at) => {
      const said = this.#said.get(number);
      if (said === undefined)
        throw invalid(`observation ${number} is repeated, but was never sent on this stream`);
      const latency = fromDuration(latencyMs[at] as number, "a repeat's latency");
      const age = fromDuration(ageMs[at] as number, "a repeat's age");
      return {
        ...said,
        observation: { ...said.observation, latencyMs: latency },
        consecutive: consecutive[at] as number,
        takenAtMs: receivedAtMs - age,
      };
    });
  }
}
