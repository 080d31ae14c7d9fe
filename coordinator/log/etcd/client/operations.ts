/** Builders for the conditions and operations of etcd transactions. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { Compare_CompareResult, Compare_CompareTarget } from "../../../../proto/gen/etcd/etcd_pb.js";
import type { CompareSchema, RequestOpSchema } from "../../../../proto/gen/etcd/etcd_pb.js";
import type { KeyRange } from "../keys.js";

type Condition = MessageInitShape<typeof CompareSchema>;
type Operation = MessageInitShape<typeof RequestOpSchema>;

export function put(key: Uint8Array, value: Uint8Array | string, lease = 0n): Operation {
  return { request: { case: "requestPut", value: { key, value: Buffer.from(value), lease } } };
}

export function remove(key: Uint8Array): Operation {
  return { request: { case: "requestDeleteRange", value: { key } } };
}

export function removeAll({ from, to }: KeyRange): Operation {
  return { request: { case: "requestDeleteRange", value: { key: from, rangeEnd: to } } };
}

export function isAbsent(key: Uint8Array): Condition {
  return isUnchanged(key, 0n);
}

export function isEmpty({ from, to }: KeyRange): Condition {
  return { ...isAbsent(from), rangeEnd: to };
}

export function isPresent(key: Uint8Array): Condition {
  return { ...isUnchanged(key, 0n), result: Compare_CompareResult.GREATER };
}

/** @param revision The key's expected mod revision. 0 means that the key does not exist. */
export function isUnchanged(key: Uint8Array, revision: bigint): Condition {
  const targetUnion = { case: "modRevision", value: revision } as const;
  return { result: Compare_CompareResult.EQUAL, target: Compare_CompareTarget.MOD, key, targetUnion };
}
