import type { Timestamp } from "@bufbuild/protobuf/wkt";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

/** For a timestamp field, which is left unset if there is no time. */
export function optionalTime(atMs: number | null | undefined): Timestamp | undefined {
  return atMs == null ? undefined : timestampFromMs(atMs);
}
