import type { MessageInitShape } from "@bufbuild/protobuf";
import type {
  FileTrouble as WireTrouble,
  FileTroubleSchema,
} from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { FileTrouble } from "../config/file-trouble.js";
import { fromText, fromDuration } from "./values.js";

/** Encodes a program's configuration file error, if any. `nowMs` is monotonic time, here and below. */
export function encodeFileTrouble(
  trouble: FileTrouble | null,
  nowMs: number,
): { fileTrouble?: MessageInitShape<typeof FileTroubleSchema> } {
  if (trouble === null) return {};
  const { message, hint, sinceMs } = trouble;
  return { fileTrouble: { message, hint, ageMs: nowMs - sinceMs } };
}

export function decodeFileTrouble(wire: WireTrouble | undefined, nowMs: number): FileTrouble | null {
  if (wire === undefined) return null;
  const { message, hint, ageMs } = wire;
  return {
    message: fromText(message),
    hint: fromText(hint),
    sinceMs: nowMs - fromDuration(ageMs, "the age of a configuration file error"),
  };
}
