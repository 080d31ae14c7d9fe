import { sharedResponse } from "../../common/grpc/encode-response.js";
import type { FencingToken } from "../../common/model/delivery.js";
import type { Services } from "../../common/model/services.js";
import { digestOf, encodeServices, saysSomething } from "../../common/wire/services.js";
import { mayKnow } from "./may-declare.js";
import type { Declarer } from "./may-declare.js";
import type { AgentResponse } from "./agent-connection.js";

export interface ServicesSource {
  readonly current: () => Services;
  /** Calls when they may be others, or when they can be told again. The returned function ends it. */
  readonly onChange: (listener: () => void) => () => void;
}

/** What one stream has told its agent of services. */
export class ServicesTold {
  /** Undefined: nothing yet. */
  #before: Services | null | undefined;
  /** Before anything was left out of it. */
  #newest: Services | null = null;
  readonly #knownDigest: string;
  readonly #agent: Pick<Declarer, "clusters">;

  /**
   * @param knownDigest Of what the agent knows from before; empty: nothing.
   * @param agent Whose certificate may let it know of some clusters only.
   */
  constructor(knownDigest: string, agent: Pick<Declarer, "clusters">) {
    this.#knownDigest = knownDigest;
    this.#agent = agent;
  }

  /** The message that brings the agent to `all`, as far as it may know them; null: it is there. */
  next(position: FencingToken, all: Services): AgentResponse | null {
    if (all === this.#newest) return null;
    this.#newest = all;
    const services = this.#visible(all);
    // After a coordinator's end thousands of agents come, and know all there is.
    if (this.#before === undefined)
      this.#before = this.#knownDigest !== "" && digestOf(services) === this.#knownDigest ? services : null;
    const response = responseOf(position, this.#before, services);
    this.#before = services;
    return response;
  }

  #visible(all: Services): Services {
    if (this.#agent.clusters === undefined) return all;
    return new Map([...all].filter(([cluster]) => mayKnow(this.#agent, cluster)));
  }
}

/** Thousands of agents know the same, and are told the same. By what they are to know, and what they know. */
const responses = new WeakMap<
  Services,
  WeakMap<object, { readonly index: number; readonly response: AgentResponse | null }>
>();
const NOTHING = {};

function responseOf(position: FencingToken, before: Services | null, after: Services): AgentResponse | null {
  const made = responses.get(after) ?? new WeakMap();
  responses.set(after, made);
  const known = made.get(before ?? NOTHING);
  if (known?.index === position.index) return known.response;
  const value = encodeServices(position, before, after);
  const response = saysSomething(value)
    ? sharedResponse<AgentResponse>({ message: { case: "services", value } })
    : null;
  made.set(before ?? NOTHING, { index: position.index, response });
  return response;
}
