import { dirname } from "node:path";

import type { JsonObject } from "../../../common/config/model.js";
import { XDS_KINDS } from "../../../common/model/envoy-resources.js";
import type { XdsKind } from "../../../common/model/envoy-resources.js";
import { counted } from "../../../common/text/plural.js";
import { invalid } from "../../../common/wire/values.js";
import type { Resource, Snapshot } from "./snapshot.js";

/**
 * `changes`: Envoy's delta protocol, answers hold what has changed. `all`: state of the world, an answer with clusters
 * or listeners holds all of them, and what is not in it is deleted.
 */
export type Form = "changes" | "all";

export type SubscriptionRequest = {
  readonly kind: XdsKind;
  /** Of the answer that this one acknowledges, or refuses; empty: of none. */
  readonly nonce: string;
  /** Why the answer was refused; null: it was not. */
  readonly error: string | null;
  /** `all`: the names asked for from now on. `changes`: those added. */
  readonly names: readonly string[];
  /** `changes` only. */
  readonly dropped: readonly string[];
  /** `changes` only: versions by name, left from an earlier stream. */
  readonly held: Readonly<Record<string, string>>;
};

export type Answer = {
  readonly kind: XdsKind;
  readonly nonce: string;
  readonly generation: string;
  readonly resources: readonly Resource[];
  /** `changes` only: what does not exist, or no longer. */
  readonly removed: readonly string[];
};

type Subscription = {
  /** Everything there is, whatever its name: clusters and listeners can be asked for so. */
  isWildcard: boolean;
  names: ReadonlySet<string>;
  /** What the Envoy was sent, by name; no resource: another coordinator sent it. */
  readonly sent: Map<string, { readonly version: string; readonly resource: Resource | null }>;
  /** To be answered although nothing has changed. */
  readonly due: Set<string>;
  /** There has to be an answer, if only an empty one. */
  isAwaited: boolean;
  /** Answers without an acknowledgement, oldest first. */
  unanswered: readonly { readonly nonce: string; readonly names: readonly string[] }[];
  lastNonce: string;
  /** Why resources were refused: they come again only once something of their kind has changed. */
  readonly refused: Map<string, string>;
};

/** Answers that may wait to be acknowledged: whoever says nothing to so many is sent no more. */
const UNANSWERED_MAX = 100;
/** Of all that one stream asks for, in characters: ten thousand clusters have less. */
const NAMES_SIZE_MAX = 2 * 1024 * 1024;
/** What a name costs beside its characters. */
const NAME_SIZE = 50;

const HAS_WILDCARD: ReadonlySet<XdsKind> = new Set(["clusters", "listeners"]);
const FOLLOWERS: Readonly<Partial<Record<XdsKind, XdsKind>>> = { clusters: "endpoints", listeners: "routes" };

/**
 * What one Envoy has subscribed to on one stream, and what it is to be sent next. Pure: whoever owns it has the stream,
 * and asks for the next answer when the last one has left, so that a slow reader gets the newest and not all between.
 */
export class Subscriptions {
  readonly #form: Form;
  readonly #subscriptions = new Map<XdsKind, Subscription>();
  #wanted: Snapshot | null = null;
  #nonce = 0;
  #acknowledged = "";

  constructor(form: Form) {
    this.#form = form;
  }

  /** Generation that was taken whole; empty: none on this stream. */
  get acknowledged(): string {
    return this.#acknowledged;
  }

  /** The first refusal that still holds; empty: none. */
  get error(): string {
    for (const [kind, { refused }] of this.#subscriptions) {
      // What is wanted no longer is no trouble any more.
      for (const [name, why] of refused)
        if (this.#wanted?.resources[kind].has(name) === true) return `Envoy rejected its ${kind}: ${why}`;
    }
    return "";
  }

  want(snapshot: Snapshot): void {
    this.#wanted = snapshot;
  }

  /** Sends again what was refused, because somebody asked for it. */
  retry(): void {
    for (const { refused, due } of this.#subscriptions.values())
      for (const name of refused.keys()) due.add(name);
  }

  /** @throws ClusterduckError INVALID_ARGUMENT when it asks for more than any Envoy needs. */
  request(request: SubscriptionRequest): void {
    this.#take(request);
    const names = [...this.#subscriptions.values()].flatMap((each) => [...each.names]);
    const size = [...names, ...Object.keys(request.held)].reduce(
      (sum, { length }) => sum + NAME_SIZE + length,
      0,
    );
    if (size > NAMES_SIZE_MAX)
      throw invalid(
        `the stream requests ${counted(names.length, "resource name")}, which exceeds the size limit`,
      );
  }

  #take(request: SubscriptionRequest): void {
    const { kind } = request;
    const known = this.#subscriptions.get(kind);
    if (known === undefined) {
      this.#subscriptions.set(kind, opened(this.#form, request));
      return;
    }
    const isCurrent = request.nonce === known.lastNonce;
    settle(known, request);
    if (this.#form === "changes") {
      for (const name of request.dropped) drop(known, name);
      const names = new Set(known.names);
      for (const name of request.dropped) names.delete(name);
      for (const name of request.names) {
        names.add(name);
        // One that was dropped and asked for again has been forgotten meanwhile, whatever its version.
        known.due.add(name);
      }
      ask(known, kind, names, known.isWildcard && !request.dropped.includes("*"));
    } else if (isCurrent) {
      // An older one was overtaken by an answer of ours: its names will come again with the next.
      const names = new Set(request.names);
      for (const name of known.names) if (!names.has(name)) drop(known, name);
      for (const name of names) if (!known.names.has(name)) known.due.add(name);
      ask(known, kind, names, names.size === 0 && known.isWildcard);
    }
  }

  /** The next answer; null: the Envoy has been sent everything. */
  next(): Answer | null {
    const wanted = this.#wanted;
    if (wanted === null) return null;
    for (const kind of XDS_KINDS) {
      const answer = this.#additions(kind, wanted);
      if (answer !== null) return answer;
    }
    // Last, when nothing leads to them any more.
    const answer = this.#removals("clusters", wanted);
    if (answer === null) this.#note(wanted);
    return answer;
  }

  #additions(kind: XdsKind, wanted: Snapshot): Answer | null {
    const subscription = this.#subscriptions.get(kind);
    if (subscription === undefined || subscription.unanswered.length >= UNANSWERED_MAX) return null;
    const { sent, due, refused } = subscription;
    const there = wanted.resources[kind];
    const asked = [...there.values()].filter((resource) => isAsked(subscription, resource));
    const changed = asked.filter(({ name, version }) => sent.get(name)?.version !== version);
    const missing = [...due].filter((name) => name !== "*" && !there.has(name));
    // A listener goes before another one can take its place.
    const gone = kind === "listeners" ? goneFrom(subscription, there) : [];
    const isDue = subscription.isAwaited || due.size > 0;
    if (changed.length + gone.length === 0 && !isDue) return null;

    const again = asked.filter(({ name, version }) => {
      const isSame = sent.get(name)?.version === version;
      // Of an answer that was refused some may have been taken and some not.
      return isSame && (due.has(name) || (changed.length > 0 && refused.has(name)));
    });
    const resources = [
      ...changed,
      ...again.map((each) => (refused.has(each.name) ? anew(each, sent) : each)),
    ];
    this.#followUp(kind, changed);
    if (this.#form === "changes")
      return this.#answer(kind, subscription, wanted, {
        resources,
        removed: [...new Set([...missing, ...gone])],
      });
    if (!HAS_WILDCARD.has(kind))
      return this.#answer(kind, subscription, wanted, { resources, removed: missing });
    // What is about to go stays in the list until nothing leads to it.
    const leaving = kind === "clusters" ? goneFrom(subscription, there) : [];
    const kept = leaving.flatMap((name) => sent.get(name)?.resource ?? []);
    return this.#answer(kind, subscription, wanted, { resources: [...asked, ...kept], removed: gone });
  }

  #removals(kind: XdsKind, wanted: Snapshot): Answer | null {
    const subscription = this.#subscriptions.get(kind);
    if (subscription === undefined || subscription.unanswered.length >= UNANSWERED_MAX) return null;
    const there = wanted.resources[kind];
    const removed = goneFrom(subscription, there);
    if (removed.length === 0) return null;
    const rest = [...there.values()].filter((resource) => isAsked(subscription, resource));
    return this.#answer(kind, subscription, wanted, { resources: this.#form === "all" ? rest : [], removed });
  }

  /** A changed cluster takes no traffic until its endpoints have come after it, and a listener none without its routes. */
  #followUp(kind: XdsKind, changed: readonly Resource[]): void {
    const following = FOLLOWERS[kind];
    const subscription = following === undefined ? undefined : this.#subscriptions.get(following);
    if (subscription === undefined) return;
    for (const { follower } of changed) if (subscription.names.has(follower)) subscription.due.add(follower);
  }

  #answer(
    kind: XdsKind,
    subscription: Subscription,
    { generation }: Snapshot,
    { resources, removed }: Pick<Answer, "resources" | "removed">,
  ): Answer {
    const nonce = String(++this.#nonce);
    for (const resource of resources)
      subscription.sent.set(resource.name, { version: resource.version, resource });
    for (const name of removed) subscription.sent.delete(name);
    const names = [...resources.map(({ name }) => name), ...removed];
    subscription.unanswered = [...subscription.unanswered, { nonce, names }];
    subscription.lastNonce = nonce;
    subscription.due.clear();
    subscription.isAwaited = false;
    return { kind, nonce, generation, resources, removed: this.#form === "changes" ? removed : [] };
  }

  /** Nothing is left to be sent: when all of it was taken, so was the generation. */
  #note({ generation }: Snapshot): void {
    const isOpen = this.#subscriptions.has("clusters") && this.#subscriptions.has("listeners");
    const isTaken = [...this.#subscriptions.values()].every(({ unanswered }) => unanswered.length === 0);
    if (isOpen && isTaken && this.error === "") this.#acknowledged = generation;
  }
}

function opened(form: Form, { kind, names, held }: SubscriptionRequest): Subscription {
  const isWildcard = HAS_WILDCARD.has(kind) && (names.length === 0 || names.includes("*"));
  const versions = Object.entries(held);
  return {
    isWildcard,
    names: new Set(names.filter((name) => name !== "*")),
    sent: new Map(versions.map(([name, version]) => [name, { version, resource: null }])),
    // Endpoints that it has, but got before their cluster changed, are worth nothing to it: they come again always.
    due: new Set(names.filter((name) => name !== "*" && !(isWildcard && name in held))),
    isAwaited: form === "all" || versions.length === 0,
    unanswered: [],
    lastNonce: "",
    refused: new Map(),
  };
}

/**
 * Envoy takes a certificate that it has refused for known when the same comes again, and says that all is well. So each time it
 * is said otherwise: to look at the file's directory means the same as to look at the file.
 */
function anew(resource: Resource, sent: Subscription["sent"]): Resource {
  const certificate = resource.json["tls_certificate"] as JsonObject | undefined;
  if (certificate === undefined || sent.get(resource.name)?.resource !== resource) return resource;
  const watched = { path: dirname(resource.name) };
  const json = { ...resource.json, tls_certificate: { ...certificate, watched_directory: watched } };
  return { ...resource, json };
}

/** An answer counts for all before it: Envoy may join its acknowledgements. */
function settle(subscription: Subscription, { nonce, error }: SubscriptionRequest): void {
  const { unanswered, refused } = subscription;
  const at = unanswered.findIndex((each) => each.nonce === nonce);
  if (at === -1) return;
  for (const { names } of unanswered.slice(0, at + 1)) for (const name of names) refused.delete(name);
  if (error !== null) for (const name of unanswered[at]?.names ?? []) refused.set(name, error);
  subscription.unanswered = unanswered.slice(at + 1);
}

function ask(
  subscription: Subscription,
  kind: XdsKind,
  names: ReadonlySet<string>,
  wasWildcard: boolean,
): void {
  subscription.isWildcard = HAS_WILDCARD.has(kind) && (wasWildcard || names.has("*"));
  subscription.names = new Set([...names].filter((name) => name !== "*"));
}

function drop({ sent, due, refused }: Subscription, name: string): void {
  for (const each of [sent, due, refused]) each.delete(name);
}

function isAsked({ isWildcard, names }: Subscription, { name, isForClients }: Resource): boolean {
  return names.has(name) || (isWildcard && !isForClients);
}

function goneFrom({ sent }: Subscription, there: ReadonlyMap<string, Resource>): readonly string[] {
  return [...sent.keys()].filter((name) => !there.has(name));
}
