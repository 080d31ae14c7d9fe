/** Converts a bundle (a proxy's rendered configuration) and the result of applying it to and from protobuf. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { PROXY_RULES, isProxyType } from "../config/proxies/proxy-rules.js";
import { tryOr } from "../errors.js";
import type { ApplyOutcome, Bundle, RenderedFile, FencingToken } from "../model/delivery.js";
import {
  fromText,
  fromTexts,
  fromDuration,
  fromName,
  fromUint64,
  invalidMessage,
  toUint64,
} from "./values.js";

/** The length limit of an apply error. A proxy's validation error can have several lines. */
export const ERROR_MAX_CHARS = 4_096;
const APPLY_METHODS = ["reload", "runtime", "unchanged", "restored", "refused"] as const;

export function encodeBundle(bundle: Bundle): Init<typeof pb.ApplySchema> {
  return {
    balancer: bundle.balancer,
    kind: bundle.kind,
    generation: bundle.generation,
    files: bundle.files.map(({ role, name = "", text }) => ({ role, name, content: Buffer.from(text) })),
    ...encodeFencing(bundle.fencing),
    isUrgent: bundle.isUrgent,
    hasNewPrimary: bundle.hasNewPrimary === true,
    mustReload: bundle.mustReload === true,
  };
}

/** The fields needed to report that a bundle was refused. */
export type BundleHeader = Pick<Bundle, "balancer" | "generation" | "fencing">;

/** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeBundleHeader(wire: pb.Apply): BundleHeader {
  const balancer = fromName(wire.balancer, "a bundle's balancer");
  return {
    balancer,
    generation: fromName(wire.generation, `the generation of balancer "${balancer}"`),
    fencing: decodeFencing(wire),
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT for an unknown proxy kind or file role, or invalid UTF-8. */
export function decodeBundle(wire: pb.Apply): Bundle {
  const { balancer, generation, fencing } = decodeBundleHeader(wire);
  if (!isProxyType(wire.kind)) {
    const known = Object.keys(PROXY_RULES).join(", ");
    throw invalidMessage(
      `the bundle for balancer "${balancer}" is of kind ${JSON.stringify(wire.kind)}, expected one of ${known}`,
    );
  }
  return {
    balancer,
    kind: wire.kind,
    generation,
    files: wire.files.map((file) => decodeFile(file, balancer)),
    fencing,
    isUrgent: wire.isUrgent,
    ...(wire.hasNewPrimary ? { hasNewPrimary: true } : {}),
    ...(wire.mustReload ? { mustReload: true } : {}),
  };
}

export function encodeApplyOutcome(outcome: ApplyOutcome): Init<typeof pb.AppliedSchema> {
  const { warnings, fencing, ...fields } = outcome;
  return { ...fields, warnings: [...warnings], ...encodeFencing(fencing) };
}

/** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeApplyOutcome(wire: pb.Applied): ApplyOutcome {
  const balancer = fromName(wire.balancer, "an outcome's balancer");
  return {
    balancer,
    wantedGeneration: fromText(wire.wantedGeneration),
    appliedGeneration: fromText(wire.appliedGeneration),
    observedGeneration: fromText(wire.observedGeneration),
    error: fromText(wire.error, ERROR_MAX_CHARS),
    warnings: fromTexts(wire.warnings),
    method: decodeMethod(wire.method, balancer),
    durationMs: fromDuration(wire.durationMs, "an outcome's duration"),
    fencing: decodeFencing(wire),
  };
}

function encodeFencing({ term, index }: FencingToken) {
  return { fencingTerm: toUint64(term), fencingIndex: toUint64(index) };
}

function decodeFencing({ fencingTerm: term, fencingIndex: index }: pb.Apply | pb.Applied): FencingToken {
  return { term: fromUint64(term, "the fencing term"), index: fromUint64(index, "the fencing index") };
}

function decodeMethod(method: string, balancer: string): ApplyOutcome["method"] {
  const known = APPLY_METHODS.find((each) => each === method);
  if (known !== undefined) return known;
  throw invalidMessage(
    `the outcome of balancer "${balancer}" has the method ${JSON.stringify(method)}, expected reload, runtime, unchanged, restored or refused`,
  );
}

function decodeFile({ role, name, content }: pb.Apply["files"][number], balancer: string): RenderedFile {
  const what = `a file of balancer "${balancer}"`;
  if (role !== "config" && role !== "servers")
    throw invalidMessage(`${what} has the role ${JSON.stringify(role)}, expected config or servers`);
  const text = tryOr(() => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(content), null);
  if (text === null) throw invalidMessage(`${what} is not UTF-8`);
  if (name === "") return { role, text };
  return { role, name: fromName(name, `a file name of balancer "${balancer}"`), text };
}
