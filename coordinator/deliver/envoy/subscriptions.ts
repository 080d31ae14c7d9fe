import { randomUUID } from "node:crypto";

import { XDS_KINDS, withSecretNonce } from "../../../common/model/envoy-resources.js";
import type { XdsKind } from "../../../common/model/envoy-resources.js";
import { counted } from "../../../common/text/plural.js";
import { invalidMessage } from "../../../common/wire/values.js";
import type { XdsResource, XdsSnapshot } from "./snapshot.js";

/**
 * The xDS protocol variant. `delta`: responses contain only changes. `sotw` (state of the world): a CDS or LDS response
 * contains all resources, and Envoy deletes those that are missing.
 */
export type XdsVariant = "delta" | "sotw";

export type SubscriptionRequest = {
  readonly kind: XdsKind;
  /** The nonce of the response that this request ACKs or NACKs, or empty. */
  readonly nonce: string;
  /** The error of a NACK, otherwise null. */
  readonly error: string | null;
  /** `sotw`: all subscribed names. `delta`: the newly subscribed names. */
  readonly names: readonly string[];
  /** `delta` only: the unsubscribed names. */
  readonly unsubscribed: readonly string[];
  /** `delta` only: the resource versions that Envoy has from an earlier stream, by name. */
  readonly initialVersions: Readonly<Record<string, string>>;
};

export type XdsResponse = {
  readonly kind: XdsKind;
  readonly nonce: string;
  readonly generation: string;
  readonly resources: readonly XdsResource[];
  /** `delta` only: names of deleted or nonexistent resources. */
  readonly removed: readonly string[];
};

type Subscription = {
  /** Subscribed to all resources of the kind. Only clusters and listeners support this. */
  isWildcard: boolean;
  names: ReadonlySet<string>;
  /** The versions sent, by name. `resource` is null if it was sent on an earlier stream. */
  readonly sent: Map<string, { readonly version: string; readonly resource: XdsResource | null }>;
  /** Names to send even if they are unchanged. */
  readonly forceSend: Set<string>;
  /** The subscription is new, and the Envoy waits for its first response, even an empty one. */
  needsInitialResponse: boolean;
  /** Responses without an ACK or NACK, oldest first. */
  unacked: readonly { readonly nonce: string; readonly names: readonly string[] }[];
  lastNonce: string;
  /** NACK errors by name. These resources are resent on `retry`, or when another of their kind changes. */
  readonly rejected: Map<string, string>;
};

/** Back pressure: after this many unacknowledged responses of a kind, no more are sent. */
const UNACKED_MAX = 100;
/** The limit for all subscribed names of a stream, in characters. Enough for 10,000 clusters. */
const NAMES_SIZE_MAX = 2 * 1024 * 1024;
/** Added to the length of each name, so that the limit also bounds the number of short names. */
const NAME_OVERHEAD = 50;

const WILDCARD_KINDS: ReadonlySet<XdsKind> = new Set(["clusters", "listeners"]);
const DEPENDENT_KINDS: Readonly<Partial<Record<XdsKind, XdsKind>>> = {
  clusters: "endpoints",
  listeners: "routes",
};

/**
 * The xDS state machine of one stream: the Envoy's subscriptions, and the response to send next. Pure. The caller pulls
 * a response only after sending the previous one, so a slow Envoy skips intermediate versions.
 */
export class XdsSubscriptions {
  readonly #variant: XdsVariant;
  readonly #subscriptions = new Map<XdsKind, Subscription>();
  #snapshot: XdsSnapshot | null = null;
  #nonce = 0;
  #acknowledged = "";

  constructor(variant: XdsVariant) {
    this.#variant = variant;
  }

  /** The last generation that the Envoy acknowledged completely on this stream, or empty. */
  get acknowledged(): string {
    return this.#acknowledged;
  }

  /** The first NACK error that still applies, or empty. */
  get error(): string {
    for (const [kind, { rejected }] of this.#subscriptions) {
      // Ignore errors about resources that have since been removed.
      for (const [name, reason] of rejected)
        if (this.#snapshot?.resources[kind].has(name) === true)
          return `Envoy rejected its ${kind}: ${reason}`;
    }
    return "";
  }

  setSnapshot(snapshot: XdsSnapshot): void {
    this.#snapshot = snapshot;
  }

  get isAwaitingAck(): boolean {
    return [...this.#subscriptions.values()].some(
      ({ forceSend, unacked }) => forceSend.size + unacked.length > 0,
    );
  }

  resendSecrets(): void {
    const secrets = this.#subscriptions.get("secrets");
    for (const name of secrets?.names ?? []) secrets?.forceSend.add(name);
  }

  /** Marks the rejected resources to be sent again. */
  retry(): void {
    for (const { rejected, forceSend } of this.#subscriptions.values())
      for (const name of rejected.keys()) forceSend.add(name);
  }

  /** @throws ClusterduckError INVALID_ARGUMENT if the subscribed names exceed the size limit. */
  handleRequest(request: SubscriptionRequest): void {
    this.#updateSubscription(request);
    const names = [...this.#subscriptions.values()].flatMap((each) => [...each.names]);
    const size = [...names, ...Object.keys(request.initialVersions)].reduce(
      (sum, { length }) => sum + NAME_OVERHEAD + length,
      0,
    );
    if (size > NAMES_SIZE_MAX)
      throw invalidMessage(
        `the stream requests ${counted(names.length, "resource name")}, which exceeds the size limit`,
      );
  }

  #updateSubscription(request: SubscriptionRequest): void {
    const { kind } = request;
    const known = this.#subscriptions.get(kind);
    if (known === undefined) {
      this.#subscriptions.set(kind, newSubscription(this.#variant, request));
      return;
    }
    const isCurrent = request.nonce === known.lastNonce;
    handleAck(known, request);
    if (this.#variant === "delta") {
      for (const name of request.unsubscribed) unsubscribe(known, name);
      const names = new Set(known.names);
      for (const name of request.unsubscribed) names.delete(name);
      for (const name of request.names) {
        names.add(name);
        // Always send a newly subscribed name, because Envoy forgets a resource when it unsubscribes.
        known.forceSend.add(name);
      }
      subscribe(known, kind, names, known.isWildcard && !request.unsubscribed.includes("*"));
    } else if (isCurrent) {
      // A request with a stale nonce is ignored: Envoy repeats its names when it ACKs the newer response.
      const names = new Set(request.names);
      for (const name of known.names) if (!names.has(name)) unsubscribe(known, name);
      for (const name of names) if (!known.names.has(name)) known.forceSend.add(name);
      subscribe(known, kind, names, names.size === 0 && known.isWildcard);
    }
  }

  /** The next response, or null if everything has been sent. */
  next(): XdsResponse | null {
    const wanted = this.#snapshot;
    if (wanted === null) return null;
    for (const kind of XDS_KINDS) {
      const response = this.#nextUpdate(kind, wanted);
      if (response !== null) return response;
    }
    // Make before break: remove clusters last, when no listener or route references them.
    const response = this.#nextRemoval("clusters", wanted);
    if (response === null) this.#updateAcknowledged(wanted);
    return response;
  }

  #nextUpdate(kind: XdsKind, wanted: XdsSnapshot): XdsResponse | null {
    const subscription = this.#subscriptions.get(kind);
    if (subscription === undefined || subscription.unacked.length >= UNACKED_MAX) return null;
    const { sent, forceSend, rejected } = subscription;
    const current = wanted.resources[kind];
    const subscribed = [...current.values()].filter((resource) => isSubscribed(subscription, resource));
    const changed = subscribed.filter(({ name, version }) => sent.get(name)?.version !== version);
    const missing = [...forceSend].filter((name) => name !== "*" && !current.has(name));
    // Remove old listeners in the same response, so that new ones can take their addresses.
    const removedListeners = kind === "listeners" ? removedNames(subscription, current) : [];
    const mustRespond = subscription.needsInitialResponse || forceSend.size > 0;
    if (changed.length + removedListeners.length === 0 && !mustRespond) return null;

    const resent = subscribed.filter(({ name, version }) => {
      const isSame = sent.get(name)?.version === version;
      // Envoy may have applied only part of a rejected response, so resend all of it.
      return isSame && (forceSend.has(name) || (changed.length > 0 && rejected.has(name)));
    });
    const resources = [...changed, ...resent].map((each) =>
      kind === "secrets" ? { ...each, json: withSecretNonce(each.json, randomUUID()) } : each,
    );
    this.#markDependents(kind, changed);
    if (this.#variant === "delta")
      return this.#respond(kind, subscription, wanted, resources, [
        ...new Set([...missing, ...removedListeners]),
      ]);
    if (!WILDCARD_KINDS.has(kind)) return this.#respond(kind, subscription, wanted, resources, missing);
    // Keep removed clusters in the list until nothing references them.
    const removedClusters = kind === "clusters" ? removedNames(subscription, current) : [];
    const retainedClusters = removedClusters.flatMap((name) => sent.get(name)?.resource ?? []);
    return this.#respond(kind, subscription, wanted, [...subscribed, ...retainedClusters], removedListeners);
  }

  #nextRemoval(kind: XdsKind, wanted: XdsSnapshot): XdsResponse | null {
    const subscription = this.#subscriptions.get(kind);
    if (subscription === undefined || subscription.unacked.length >= UNACKED_MAX) return null;
    const current = wanted.resources[kind];
    const removed = removedNames(subscription, current);
    if (removed.length === 0) return null;
    const rest = [...current.values()].filter((resource) => isSubscribed(subscription, resource));
    return this.#respond(kind, subscription, wanted, this.#variant === "sotw" ? rest : [], removed);
  }

  /** Marks EDS and RDS resources for resending: a changed cluster or listener stays warming until it gets them. */
  #markDependents(kind: XdsKind, changed: readonly XdsResource[]): void {
    const dependentKind = DEPENDENT_KINDS[kind];
    const subscription = dependentKind === undefined ? undefined : this.#subscriptions.get(dependentKind);
    if (subscription === undefined) return;
    for (const { dependent } of changed)
      if (subscription.names.has(dependent)) subscription.forceSend.add(dependent);
  }

  #respond(
    kind: XdsKind,
    subscription: Subscription,
    { generation }: XdsSnapshot,
    resources: readonly XdsResource[],
    removed: readonly string[],
  ): XdsResponse {
    const nonce = String(++this.#nonce);
    for (const resource of resources)
      subscription.sent.set(resource.name, { version: resource.version, resource });
    for (const name of removed) subscription.sent.delete(name);
    const names = [...resources.map(({ name }) => name), ...removed];
    subscription.unacked = [...subscription.unacked, { nonce, names }];
    subscription.lastNonce = nonce;
    subscription.forceSend.clear();
    subscription.needsInitialResponse = false;
    return { kind, nonce, generation, resources, removed: this.#variant === "delta" ? removed : [] };
  }

  /** Called when nothing is left to send. Marks the generation as acknowledged once every response has its ACK. */
  #updateAcknowledged({ generation }: XdsSnapshot): void {
    const hasCdsAndLds = this.#subscriptions.has("clusters") && this.#subscriptions.has("listeners");
    const isAcked = [...this.#subscriptions.values()].every(({ unacked }) => unacked.length === 0);
    if (hasCdsAndLds && isAcked && this.error === "") this.#acknowledged = generation;
  }
}

function newSubscription(
  variant: XdsVariant,
  { kind, names, initialVersions }: SubscriptionRequest,
): Subscription {
  const isWildcard = WILDCARD_KINDS.has(kind) && (names.length === 0 || names.includes("*"));
  const versions = Object.entries(initialVersions);
  return {
    isWildcard,
    names: new Set(names.filter((name) => name !== "*")),
    sent: new Map(versions.map(([name, version]) => [name, { version, resource: null }])),
    // Always resend resources subscribed by name: Envoy needs a cluster's endpoints again after the cluster changed.
    forceSend: new Set(names.filter((name) => name !== "*" && !(isWildcard && name in initialVersions))),
    needsInitialResponse: variant === "sotw" || versions.length === 0,
    unacked: [],
    lastNonce: "",
    rejected: new Map(),
  };
}

/** Handles an ACK or NACK. It also covers all earlier responses, because Envoy may coalesce them. */
function handleAck(subscription: Subscription, { nonce, error }: SubscriptionRequest): void {
  const { unacked, rejected } = subscription;
  const at = unacked.findIndex((each) => each.nonce === nonce);
  if (at === -1) return;
  for (const { names } of unacked.slice(0, at + 1)) for (const name of names) rejected.delete(name);
  if (error !== null) for (const name of unacked[at]?.names ?? []) rejected.set(name, error);
  subscription.unacked = unacked.slice(at + 1);
}

function subscribe(
  subscription: Subscription,
  kind: XdsKind,
  names: ReadonlySet<string>,
  wasWildcard: boolean,
): void {
  subscription.isWildcard = WILDCARD_KINDS.has(kind) && (wasWildcard || names.has("*"));
  subscription.names = new Set([...names].filter((name) => name !== "*"));
}

function unsubscribe({ sent, forceSend, rejected }: Subscription, name: string): void {
  for (const each of [sent, forceSend, rejected]) each.delete(name);
}

function isSubscribed({ isWildcard, names }: Subscription, { name, isApiListener }: XdsResource): boolean {
  return names.has(name) || (isWildcard && !isApiListener);
}

function removedNames({ sent }: Subscription, current: ReadonlyMap<string, XdsResource>): readonly string[] {
  return [...sent.keys()].filter((name) => !current.has(name));
}
