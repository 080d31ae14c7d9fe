/**
 * The stored form of `max_backup_size`. Older versions store 1 GiB if the key is not set. That value has to stay, because
 * another one would make every such file look edited after an upgrade. It therefore means "not set", unless the stored
 * YAML has the key.
 */
import type * as z from "zod";
import { formatByteSize } from "../byte-size.js";
import { Codec } from "../codec.js";

export const UNSET_BACKUP_BYTES = 2 ** 30;
const EXPLICIT_GIB_BYTES = UNSET_BACKUP_BYTES - 1;

export function backupSize<Schema extends z.ZodType<number>>(size: Schema): Codec<Schema, number> {
  return new Codec<Schema, number>(
    size,
    (bytes) => (bytes === UNSET_BACKUP_BYTES ? EXPLICIT_GIB_BYTES : bytes),
    (bytes) =>
      bytes === UNSET_BACKUP_BYTES
        ? undefined
        : formatByteSize(bytes === EXPLICIT_GIB_BYTES ? 2 ** 30 : bytes),
  );
}
