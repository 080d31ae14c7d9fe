import { open } from "node:fs/promises";

/** Syncs a directory, so that a rename in it survives a power failure. */
export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, "r");
  await directory.sync().finally(() => directory.close());
}
