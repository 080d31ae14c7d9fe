import { isDeepStrictEqual } from "node:util";

import { credentialsIn } from "../../../common/config/secrets/credentials.js";
import type { Clock } from "../../../common/async/clock.js";
import type { Environment } from "../../../common/config/yaml/expand.js";
import { attributeEntry, isMaskable, secretValuesOf } from "../../../common/config/secrets/variables.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import type { Replica } from "../../replica/replica.js";
import type { StateView } from "../../state/model.js";
import { formsOf, INFIX_LENGTH_MIN, SecretFinder } from "./secret-finder.js";
import { isSecretAttribute } from "../../../common/config/secrets/patterns.js";

export const SECRET_MASK = "(secret)";

/** Old events, logs and diffs can quote a secret that was replaced, so this many of those stay masked. */
const RETIRED_MAX = 1_000;
/** Left as they are, even if a password is "secret". */
const PLACEHOLDERS = [SECRET_MASK, "masked-secret-"];
/** Popular passwords that also occur in messages and proxy files. Masking them there would reveal them. */
const COMMON_WORDS =
  "admin backend backup check clusterduck default duck envoy guest haproxy health healthy http local localhost master nginx node pass password primary prod production proxy redis replica root secret sentinel server staging stats status test token user valkey";
/** Limits the memory of the verdicts on attributes. */
const VERDICTS_MAX = 100_000;

/** The credentials in the replicated state, for masking them wherever a proxy, a command or a template repeats them. */
export class KnownSecrets {
  readonly #state: StateView;
  readonly #env: Environment;
  /** By configuration or by node attributes, which never change. */
  readonly #found = new WeakMap<object, readonly string[]>();
  #index = -1;
  #values: ReadonlySet<string> = new Set();
  /** What `#values` and `#public` were computed from. */
  #sources: readonly unknown[] = [];
  #finder = new SecretFinder();
  /** The secrets that are part of a name, an address or a common word, which every caller knows. */
  #public: ReadonlySet<string> = new Set();
  /** By attribute name and value. */
  readonly #verdicts = new Map<string, Map<NodeAttributes[string], boolean>>();
  #verdictCount = 0;

  constructor(state: StateView, env: Environment) {
    this.#state = state;
    this.#env = env;
  }

  /** The values of the current configuration's secret variables. */
  get variableValues(): readonly string[] {
    return secretValuesOf(this.#state.config, this.#env);
  }

  mask(text: string): string {
    this.#update();
    if (this.#values.size === 0) return text;
    return this.#finder.replace(text, (found) => (this.#public.has(found) ? found : SECRET_MASK));
  }

  /** Whether only admins may read this attribute or label. */
  hides(name: string, value: NodeAttributes[string]): boolean {
    if (typeof value === "boolean") return false;
    this.#update();
    const known = this.#verdicts.get(name)?.get(value);
    if (known !== undefined) return known;
    const isHidden =
      this.#values.has(attributeEntry(name, value)) ||
      this.mask(String(value)) !== String(value) ||
      (!isPlainAttribute(name, value) && isSecretAttribute(name, value));
    if (++this.#verdictCount % VERDICTS_MAX === 0) this.#verdicts.clear();
    this.#verdicts.set(
      name,
      (this.#verdicts.get(name) ?? new Map<typeof value, boolean>()).set(value, isHidden),
    );
    return isHidden;
  }

  /** Learns each secret before it is replaced, even if no caller reads meanwhile. Returns a function that stops. */
  follow(replica: Pick<Replica, "onApplied">, clock: Clock): () => void {
    let cancel: (() => void) | null = null;
    const schedule = (): void => {
      // Updating the proxies has priority.
      cancel ??= clock.after(0, () => {
        cancel = null;
        this.#update();
      });
    };
    schedule();
    const unsubscribe = replica.onApplied(({ events }) => {
      if (events.some(({ type }) => type === "config" || type === "nodes")) schedule();
    });
    return () => {
      unsubscribe();
      cancel?.();
    };
  }

  #update(): void {
    const { index, config, formerConfigs, nodes, agents } = this.#state;
    if (index === this.#index) return;
    this.#index = index;
    // Most log entries change only the health of nodes.
    const sources: unknown[] = [config, ...agents.keys()];
    for (const { addr, attributes, secretValues } of nodes.values())
      sources.push(addr, attributes, secretValues);
    if (sources.length === this.#sources.length && sources.every((each, at) => each === this.#sources[at]))
      return;
    this.#sources = sources;
    const current = new Set([
      ...this.#cached(config.value, credentialsIn),
      ...[config, ...formerConfigs].flatMap((each) => secretValuesOf(each, this.#env)),
    ]);
    for (const { attributes, secretValues = [] } of nodes.values())
      for (const value of this.#cached(attributes, attributeSecrets).concat(secretValues)) current.add(value);
    const hasNew = this.#learn(current);
    const before = this.#public;
    this.#public = this.#findPublic();
    if (hasNew || !isDeepStrictEqual(before, this.#public)) this.#verdicts.clear();
  }

  /** Returns whether any of the secrets is new. */
  #learn(current: ReadonlySet<string>): boolean {
    const added = [...current].filter((value) => !this.#values.has(value));
    if (added.length === 0) return false;
    const retired = [...this.#values].filter((value) => !current.has(value));
    // The finder cannot forget, so it is rebuilt once enough secrets are due.
    const isRebuilt = retired.length > 2 * RETIRED_MAX;
    this.#values = new Set([...(isRebuilt ? retired.slice(-RETIRED_MAX) : retired), ...current]);
    if (isRebuilt) this.#finder = new SecretFinder();
    for (const form of [...PLACEHOLDERS, ...(isRebuilt ? [...this.#values] : added).flatMap(formsOf)])
      this.#finder.add(form);
    return true;
  }

  #findPublic(): ReadonlySet<string> {
    const { config, nodes, agents } = this.#state;
    const { clusters, balancers } = config.value;
    const names = [
      COMMON_WORDS,
      ...Object.keys(clusters),
      ...Object.keys(balancers),
      ...nodes.keys(),
      ...agents.keys(),
    ];
    const found = new Set(PLACEHOLDERS);
    this.#finder.replace(names.join("\n"), (secret) => {
      found.add(secret);
      return "";
    });
    return found;
  }

  #cached<Part extends object>(part: Part, find: (part: Part) => readonly string[]): readonly string[] {
    let found = this.#found.get(part);
    if (found === undefined) this.#found.set(part, (found = find(part).filter(isMaskable)));
    return found;
  }
}

function attributeSecrets(attributes: NodeAttributes): readonly string[] {
  return Object.entries(attributes).flatMap(([name, value]) => {
    if (isPlainAttribute(name, value)) return [];
    // A short value under a name such as `cookie` or `auth_mode` is an ordinary word in other text.
    const isWhole = String(value).length >= INFIX_LENGTH_MIN && isSecretAttribute(name, value);
    return [...(isWhole ? [String(value)] : []), ...credentialsIn(value, name)];
  });
}

const isPlainName = new Map<string, boolean>();

/** The fast path for most attributes: one word embeds no credential, so only its name can make it secret. */
function isPlainAttribute(name: string, value: NodeAttributes[string]): boolean {
  if (isPlainName.size >= VERDICTS_MAX) isPlainName.clear();
  if (!isPlainName.has(name))
    isPlainName.set(name, !isSecretAttribute(name, "x") && credentialsIn("x", name).length === 0);
  return isPlainName.get(name) === true && /^[A-Za-z\d.-]*$/.test(String(value));
}
