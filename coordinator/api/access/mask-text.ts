/** Masks credentials and other clusters' names in the text of a response. redact.ts removes whole fields and messages. */
import type { DescField } from "@bufbuild/protobuf";

import type { Grant } from "../../../common/auth/roles.js";
import { maskEmbedded } from "../../../common/config/credentials.js";
import { isSecretAttribute } from "../../../common/config/public-attributes.js";
import { maskLine } from "../../../common/config/secrets.js";
import { ClusterduckError, tryOr } from "../../../common/errors.js";
import { mapValues } from "../../../common/map-values.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import type { ControlContext } from "../context.js";
import { SECRET_MASK } from "./known-secrets.js";
import type { KnownSecrets } from "./known-secrets.js";
import { otherClustersMask } from "./other-clusters.js";

export type MaskContext = {
  readonly secrets: Pick<KnownSecrets, "mask">;
  readonly replica: Pick<ControlContext["replica"], "state">;
};

/** These fields hold free text even if it is one word. In other fields, one word is a name or a state. */
const TEXT_FIELD = /^(error|detail|message|cause|problem|warnings|lines)$/;
/** The fields whose text can be about any cluster, unless their message belongs to one. */
const SHARED_TEXT =
  /^(Balancer\.warnings|ProxyDelivery\.error|ProxyHealth\.(problem|unanswered)|Problem\.(message|hint|consequence)|Event\.(message|data)|GetStatusResponse\.headline|HostDrain\.reason)$/;

const fieldNames = new Map<DescField, string>();

/** The masks for one caller and one response. */
export class TextMasks {
  readonly #grant: Grant;
  readonly #context: MaskContext;
  /** By `name=value`. Thousands of nodes have the same attributes, and testing one is slow. */
  readonly #isSecret = new Map<string, boolean>();
  #maskClusters: ((text: string) => string) | undefined;

  constructor(grant: Grant, context: MaskContext) {
    this.#grant = grant;
    this.#context = context;
  }

  /** @param isShared The field's message belongs to no single cluster. */
  apply(field: DescField, value: unknown, isShared: boolean): unknown {
    if (value === "" || (typeof value !== "string" && typeof value !== "object")) return value;
    let name = fieldNames.get(field);
    if (name === undefined) fieldNames.set(field, (name = `${field.parent.name}.${field.localName}`));
    const { role, clusters } = this.#grant;
    const masked = role === "admin" ? value : this.#withoutSecrets(name, field, value);
    return clusters === null ? masked : this.#withoutOtherClusters(name, masked, clusters, isShared);
  }

  #withoutSecrets(name: string, field: DescField, value: unknown): unknown {
    const { secrets } = this.#context;
    switch (name) {
      case "Problem.subject":
      case "CreateSignInCodeResponse.code":
        return value;
      case "Node.attributes":
      case "Agent.labels":
        return mapValues(value as NodeAttributes, (each, key) => {
          const pair = `${key}=${each}`;
          const isSecret =
            this.#isSecret.get(pair) ??
            (isSecretAttribute(key, each) || secrets.mask(String(each)) !== String(each));
          this.#isSecret.set(pair, isSecret);
          return isSecret && typeof each !== "boolean" ? SECRET_MASK : each;
        });
      case "Balancer.config":
        return secrets
          .mask(value as string)
          .split("\n")
          .map(maskLine)
          .join("\n");
      // The placeholders of the first must stay intact, and tags with embedded credentials are refused.
      case "GetConfigResponse.yaml":
      case "Node.tags":
      case "ClusterSummary.tags":
        return mapTexts(value, "", (text) => secrets.mask(text));
      case "WatchLogResponse.line":
        return maskLogLine(value as string, secrets);
      default:
        return maskFreeText(value, field.localName, secrets, field.proto.options?.debugRedact === true);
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
    if (name !== "Run.outputTail" && !(isShared && SHARED_TEXT.test(name))) return value;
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
  return fields === null ? secrets.mask(line) : JSON.stringify(maskFreeText(fields, "", secrets, true));
}

/** Errors that quote the request stay as they are, because masking them would confirm a guessed password. */
export function maskThrown(thrown: unknown, secrets: MaskContext["secrets"]): unknown {
  if (!(thrown instanceof ClusterduckError) || ["NOT_FOUND", "INVALID_ARGUMENT"].includes(thrown.code))
    return thrown;
  const { code, hint } = thrown;
  const message = secrets.mask(thrown.message);
  return message === thrown.message
    ? thrown
    : new ClusterduckError(code, message, hint === undefined ? {} : { hint });
}

function maskFreeText(
  value: unknown,
  name: string,
  secrets: MaskContext["secrets"],
  isAllText: boolean,
): unknown {
  return mapTexts(value, name, (text, key) =>
    isAllText || /\s/.test(text) || TEXT_FIELD.test(name) || TEXT_FIELD.test(key)
      ? maskEmbedded(secrets.mask(text))
      : text,
  );
}

function mapTexts(value: unknown, key: string, map: (text: string, key: string) => string): unknown {
  if (typeof value === "string") return map(value, key);
  if (Array.isArray(value)) return value.map((item) => mapTexts(item, key, map));
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
  return mapValues(value as Record<string, unknown>, (item, name) => mapTexts(item, name, map));
}
