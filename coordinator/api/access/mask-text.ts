/** Masks credentials and other clusters' names in the text of a response. redact.ts removes whole fields and messages. */
import type { DescField } from "@bufbuild/protobuf";

import type { Grant } from "../../../common/auth/roles.js";
import type { ReplicatedConfig } from "../../../common/config/model.js";
import { maskArguments, maskEmbedded } from "../../../common/config/secrets/credentials.js";
import { maskLine } from "../../../common/config/secrets/masks.js";
import { ClusterduckError, tryOr } from "../../../common/errors.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import { anyWordPattern } from "../../../common/text/word-pattern.js";
import type { ControlContext } from "../context.js";
import { SECRET_MASK } from "./known-secrets.js";
import type { KnownSecrets } from "./known-secrets.js";

export type MaskContext = {
  readonly secrets: Pick<KnownSecrets, "mask" | "hides">;
  readonly replica: Pick<ControlContext["replica"], "state">;
};

/** These fields hold free text even if it is one word. In other fields, one word is a name or a state. */
const TEXT_FIELD = /^(error|detail|message|cause|problem|warnings|lines)$/;
/** The fields whose text can be about any cluster, unless their message belongs to one. */
const SHARED_TEXT =
  /^(Balancer\.warnings|ProxyDelivery\.error|ProxyHealth\.(problem|unanswered)|Problem\.(message|hint|consequence)|Event\.(message|data)|GetStatusResponse\.headline|HostDrain\.reason)$/;
/** These can name other clusters even if their message belongs to one. */
const SHARED_FIELDS = ["Balancer.clusters", "Agent.proxies", "Run.outputTail"];

/** @param isShared The field's message belongs to no single cluster. */
export type FieldMask = (value: unknown, isShared: boolean) => unknown;

/** The masks for one caller and one response. */
export class TextMasks {
  readonly #grant: Grant;
  readonly #context: MaskContext;
  #maskClusters: ((text: string) => string) | undefined;

  constructor(grant: Grant, context: MaskContext) {
    this.#grant = grant;
    this.#context = context;
  }

  maskOf(field: DescField): FieldMask {
    const name = `${field.parent.name}.${field.localName}`;
    const { role, clusters } = this.#grant;
    const mask = role === "admin" ? unchanged : this.#secretsMask(name, field);
    if (clusters === null || !(SHARED_TEXT.test(name) || SHARED_FIELDS.includes(name))) return mask;
    return (value, isShared) => this.#withoutOtherClusters(name, mask(value), clusters, isShared);
  }

  #secretsMask(name: string, field: DescField): (value: unknown) => unknown {
    const { secrets } = this.#context;
    const byValue = (text: string): string => secrets.mask(text);
    switch (name) {
      case "Problem.subject":
      case "CreateSignInCodeResponse.code":
        return unchanged;
      case "Node.attributes":
      case "Agent.labels":
        return (value) =>
          mapChanged(value as NodeAttributes, (each, key) => (secrets.hides(key, each) ? SECRET_MASK : each));
      case "Balancer.config":
        return (value) =>
          maskArguments(byValue(value as string))
            .split("\n")
            .map(maskLine)
            .join("\n");
      case "GetRenderedConfigResponse.text":
      case "DiffHunk.lines":
      case "Trigger.actions":
      case "TriggerAction.does":
        return (value) => mapTexts(value, "", (text) => maskArguments(maskEmbedded(byValue(text))));
      // Its embedded credentials are placeholders already.
      case "GetConfigResponse.yaml":
        return (value) => maskArguments(byValue(value as string));
      // Tags with embedded credentials are refused.
      case "Node.tags":
      case "ClusterSummary.tags":
        return (value) => mapTexts(value, "", byValue);
      case "WatchLogResponse.line":
        return (value) => maskLogLine(value as string, secrets);
      default:
        return freeTextMask(
          secrets,
          field.proto.options?.debugRedact === true || TEXT_FIELD.test(field.localName),
        );
    }
  }

  #withoutOtherClusters(
    name: string,
    value: unknown,
    visible: readonly string[],
    isShared: boolean,
  ): unknown {
    const config = this.#context.replica.state.config.value;
    const isVisible = (cluster: string): boolean => visible.includes(cluster);
    if (name === "Balancer.clusters") return (value as string[]).filter(isVisible);
    if (name === "Agent.proxies") {
      const { balancers } = config;
      return (value as string[]).filter(
        (each) => Object.hasOwn(balancers, each) && balancers[each]?.clusters.some(isVisible),
      );
    }
    // A trigger's command gets the headline, which covers all clusters.
    if (name !== "Run.outputTail" && !isShared) return value;
    const mask = (this.#maskClusters ??= otherClustersMask(config, visible));
    if (Array.isArray(value)) return (value as string[]).filter((text) => mask(text) === text);
    // The name of an agent or a host may contain that of a cluster.
    return mapTexts(value, "", (text, key) =>
      /^(agent|host|target|coordinator)$/.test(key) ? text : mask(text),
    );
  }
}

/** Masks the values of a JSON log line, so that it stays valid JSON. */
export function maskLogLine(line: string, secrets: MaskContext["secrets"]): string {
  const fields = tryOr<unknown>(() => JSON.parse(line), null);
  return fields === null ? secrets.mask(line) : JSON.stringify(freeTextMask(secrets, true)(fields));
}

/** Errors that quote the request stay as they are, because masking them would confirm a guessed password. */
export function maskThrown(thrown: unknown, secrets: MaskContext["secrets"]): unknown {
  if (!(thrown instanceof ClusterduckError) || ["NOT_FOUND", "INVALID_ARGUMENT"].includes(thrown.code))
    return thrown;
  const { code, hint } = thrown;
  const message = secrets.mask(thrown.message);
  return message === thrown.message ? thrown : new ClusterduckError(code, message, { hint });
}

function freeTextMask(secrets: MaskContext["secrets"], isAllText: boolean): (value: unknown) => unknown {
  // Thousands of nodes have the same cause.
  const masked = new Map<string, string>();
  const mask = (text: string, key: string): string => {
    if (!isAllText && !/\s/.test(text) && (key === "" || !TEXT_FIELD.test(key))) return text;
    let result = masked.get(text);
    if (result === undefined) masked.set(text, (result = maskEmbedded(secrets.mask(text))));
    return result;
  };
  return (value) => mapTexts(value, "", mask);
}

function unchanged(value: unknown): unknown {
  return value;
}

/** Maps the values of a record, and copies it only if one changes. */
function mapChanged<Value>(
  record: Readonly<Record<string, Value>>,
  map: (value: Value, key: string) => Value,
) {
  let result = record;
  for (const key of Object.keys(record)) {
    const value = map(record[key] as Value, key);
    if (value !== record[key]) result = { ...result, [key]: value };
  }
  return result;
}

function mapTexts(value: unknown, key: string, map: (text: string, key: string) => string): unknown {
  if (typeof value === "string") return map(value, key);
  if (Array.isArray(value)) {
    const items = value.map((item) => mapTexts(item, key, map));
    return items.every((item, at) => item === value[at]) ? value : items;
  }
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
  return mapChanged(value as Record<string, unknown>, (item, name) => mapTexts(item, name, map));
}

/** Returns a function that masks the names of all clusters except `visible`, with a `/node` that follows one. */
export function otherClustersMask(
  { clusters, balancers }: ReplicatedConfig,
  visible: readonly string[],
): (text: string) => string {
  const ownBalancers = Object.values(balancers).filter((each) =>
    each.clusters.some((name) => visible.includes(name)),
  );
  // These are matched too, so that the cluster "web" is not found in the caller's "web-eu".
  const own = new Set([...visible, ...ownBalancers.map(({ name }) => name)]);
  const names = anyWordPattern([...own, ...Object.keys(clusters)]);
  const pattern = new RegExp(`(${names})(/[^\\s"',]*[^\\s"',.:;])?`, "g");
  const mask = (text: string): string =>
    text.replaceAll(pattern, (_all, name: string, rest: string = "") =>
      own.has(name) ? name + mask(rest) : "(other cluster)",
    );
  return mask;
}
