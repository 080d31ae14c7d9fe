import { mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import * as z from "zod";

import type { ProxyKind, ProxyTargetConfig } from "../../common/config/model.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { readOrNull, stageFile } from "./replace-file.js";

/** What an applier must not forget when its process restarts. */
const memorySchema = z.object({
  version: z.literal(1),
  /** File it is about: another path starts anew. */
  path: z.string(),
  /** Newest order accepted; older ones are refused. */
  fencing: z.object({ term: z.number(), index: z.number() }),
  /**
   * The content that the proxy is known to have taken. A file with another checksum is a reload that is
   * still owed, whoever wrote it and whenever we stopped.
   */
  loaded: z
    .object({
      checksum: z.string(),
      structure: z.string(),
      /** The worker that was seen to run it; null when it could not be asked. */
      worker: z.string().nullable(),
      /** That worker's master, for when the proxy can no longer be asked; null when it is not known. */
      master: z.object({ pid: z.number(), start: z.string(), boot: z.string() }).nullable().default(null),
    })
    .nullable(),
  /** What the validator has passed last: structure, program and files beside ours; empty: nothing. */
  validated: z.string(),
  /** Marker mode: checksums of the lines that were taken over from the user's file; null: none ever. */
  adopted: z.array(z.string()).nullable(),
  /** Of several files, the names of those that were ordered last; empty: one, or none yet. */
  files: z.array(z.string()).default([]),
});

export type ApplierMemory = Readonly<z.infer<typeof memorySchema>>;

export interface MemoryStore {
  load(): Promise<ApplierMemory>;
  /** @throws ClusterduckError DISK_FAILED. */
  save(memory: ApplierMemory): Promise<void>;
  /** The last content that the proxy took, for putting it back. */
  loadLastGood(): Promise<string | null>;
  saveLastGood(text: string): Promise<void>;
}

/** How the paths of all begin that is kept of a balancer's file, or of its several `files`: one is no earlier form of the other. */
export function memoryBase(
  kind: ProxyKind,
  stateDir: string,
  balancer: string,
  { files }: ProxyTargetConfig,
): string {
  return join(stateDir, kind, `${encodeURIComponent(balancer)}${files === undefined ? "" : "+files"}`);
}

export function memoryStore(base: string, path: string): MemoryStore {
  const lastGoodPath = `${base}.clusterduck-last-good`;
  const empty: ApplierMemory = {
    version: 1,
    path,
    fencing: { term: 0, index: 0 },
    loaded: null,
    validated: "",
    adopted: null,
    files: [],
  };
  return {
    load: async () => {
      const text = await readOrNull(`${base}.json`);
      if (text === null) return empty;
      const memory = parseState(memorySchema, text);
      // Damaged: forgetting costs one reload; refusing to work would cost the routing.
      if (memory === null) return empty;
      return memory.path === path ? memory : { ...empty, fencing: memory.fencing };
    },
    save: (memory) => writeState(`${base}.json`, JSON.stringify(memory)),
    loadLastGood: () => readOrNull(lastGoodPath),
    saveLastGood: (text) => writeState(lastGoodPath, text),
  };
}

/** Null: damaged. */
export function parseState<Data>(schema: z.ZodType<Data>, text: string): Data | null {
  try {
    return schema.safeParse(JSON.parse(text)).data ?? null;
  } catch {
    return null;
  }
}

/** Keeps a file of our own. @throws ClusterduckError DISK_FAILED. */
export async function writeState(path: string, text: string): Promise<void> {
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  } catch (thrown) {
    throw new ClusterduckError("DISK_FAILED", `Cannot create "${dirname(path)}": ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
  const staged = await stageFile(path, text, 0o600, { isPrivate: true });
  await staged.commit();
}
