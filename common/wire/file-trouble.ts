import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { FileTrouble } from "../config/files/file-trouble.js";
import { fromText, fromDuration } from "./values.js";

/** A pending change has its own field, because an older coordinator would report it as an error. */
type Fields<Value> = { fileTrouble?: Value; filePending?: Value };

/** Encodes a program's configuration file error, if any. `nowMs` is monotonic time, here and below. */
export function encodeFileTrouble(
  trouble: FileTrouble | null,
  nowMs: number,
): Fields<Init<typeof pb.FileTroubleSchema>> {
  if (trouble === null) return {};
  const { message, hint, sinceMs } = trouble;
  const wire = { message, hint, ageMs: nowMs - sinceMs };
  return trouble.isPending === true ? { filePending: wire } : { fileTrouble: wire };
}

export function decodeFileTrouble(
  { fileTrouble, filePending }: Fields<pb.FileTrouble | undefined>,
  nowMs: number,
): FileTrouble | null {
  const wire = fileTrouble ?? filePending;
  if (wire === undefined) return null;
  const { message, hint, ageMs } = wire;
  return {
    message: fromText(message),
    hint: fromText(hint),
    sinceMs: nowMs - fromDuration(ageMs, "the age of a configuration file error"),
    ...(fileTrouble === undefined && { isPending: true }),
  };
}
