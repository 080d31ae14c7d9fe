import { credentialsIn } from "../../../common/config/credentials.js";
import type { Clock } from "../../../common/async/clock.js";
import type { Environment } from "../../../common/config/expand.js";
import { isSecretAttribute } from "../../../common/config/public-attributes.js";
import { isMaskable } from "../../../common/config/secret-variables.js";
import { tryOr } from "../../../common/errors.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { anyOfPattern, anyWordPattern } from "../../../common/text/word-pattern.js";
import { secretValuesOf } from "../../discovery/private-attributes.js";
import type { Replica } from "../../replica/replica.js";
import type { StateView } from "../../state/model.js";

export const SECRET_MASK = "(secret)";

/** Old events, logs and diffs can quote a secret that was replaced, so this many of those stay masked. */
const RETIRED_MAX = 1_000;
/** A shorter secret is masked only as a whole word. */
const DISTINCT_LENGTH_MIN = 8;
/** Left as they are, even if a password is "secret". */
const PLACEHOLDERS = [SECRET_MASK, "masked-secret-"];

/** The credentials in the replicated state, for masking them wherever a proxy, a command or a template repeats them. */
export class KnownSecrets {
  readonly #state: StateView;
  readonly #env: Environment;
  /** By configuration or by node attributes, which never change. */
  readonly #found = new WeakMap<object, readonly string[]>();
  #index = -1;
  #values: ReadonlySet<string> = new Set();
  #pattern: RegExp | null = null;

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
    this.#pattern ??= patternOf(this.#values);
    return text.replaceAll(this.#pattern, (found) => (PLACEHOLDERS.includes(found) ? found : SECRET_MASK));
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
    const { index, config, formerConfigs, nodes } = this.#state;
    if (index === this.#index) return;
    this.#index = index;
    const current = new Set([
      ...this.#cached(config.value, credentialsIn),
      ...[config, ...formerConfigs].flatMap((each) => secretValuesOf(each, this.#env)),
    ]);
    for (const { attributes, secretValues = [] } of nodes.values())
      for (const value of this.#cached(attributes, attributeSecrets).concat(secretValues)) current.add(value);
    // Every caller knows these words, so masking one would reveal that it is a password.
    for (const { name, type } of Object.values(config.value.clusters))
      for (const word of [name, type]) current.delete(word);
    if ([...current].every((value) => this.#values.has(value))) return;
    const retired = [...this.#values].filter((value) => !current.has(value)).slice(-RETIRED_MAX);
    this.#values = new Set([...retired, ...current]);
    this.#pattern = null;
  }

  #cached<Part extends object>(part: Part, find: (part: Part) => readonly string[]): readonly string[] {
    let found = this.#found.get(part);
    if (found === undefined) this.#found.set(part, (found = find(part).filter(isMaskable)));
    return found;
  }
}

/** A short value under a name such as `cookie` or `auth_mode` is an ordinary word in other text. */
function attributeSecrets(attributes: NodeAttributes): readonly string[] {
  const whole = Object.entries(attributes)
    .filter(([name, value]) => String(value).length >= DISTINCT_LENGTH_MIN && isSecretAttribute(name, value))
    .map(([, value]) => String(value));
  return [...whole, ...credentialsIn(attributes)];
}

function patternOf(secrets: ReadonlySet<string>): RegExp {
  const forms = [...new Set([...secrets].flatMap(formsOf))];
  const long = forms.filter(({ length }) => length >= DISTINCT_LENGTH_MIN);
  const short = forms.filter(({ length }) => length < DISTINCT_LENGTH_MIN);
  return new RegExp(`${anyOfPattern([...PLACEHOLDERS, ...long])}|${anyWordPattern(short)}`, "g");
}

/** How a secret appears in JSON, URLs and Base64, and in an error that quotes one word of it. */
function formsOf(secret: string): readonly string[] {
  // Keeps the pattern within the size that the engine can compile.
  const pieces = secret.length > 2_048 ? (secret.match(/[^]{8,2048}/g) ?? []) : [secret];
  return pieces.flatMap((text) => [
    text,
    JSON.stringify(text).slice(1, -1),
    tryOr(() => encodeURIComponent(text), text),
    Buffer.from(text).toString("base64"),
    ...text.split(/[\s"'\\]/).filter(({ length }) => length >= DISTINCT_LENGTH_MIN),
  ]);
}
