import { mkdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import * as z from "zod";

import type { ProxyType } from "../../../common/config/proxies/proxy-rules.js";
import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { causedBy, tryOr } from "../../../common/errors.js";
import { isOutOfSpace, readOrNull, stageFile } from "./disk/replace-file.js";

/** The state file of an applier, which survives restarts. The field names are stored on disk. */
const stateSchema = z.object({
  version: z.literal(1),
  /** The managed file. If the path changes, everything except `fencing` is reset. */
  path: z.string(),
  /** The log term and index of the newest accepted update. Older updates are rejected. Unrelated to Redis fencing. */
  fencing: z.object({ term: z.number(), index: z.number() }),
  /** The content that the proxy last loaded. If the file's checksum differs, a reload is pending. */
  loaded: z
    .object({
      checksum: z.string(),
      /** The hash of everything that only a reload can change. */
      structure: z.string(),
      /** The worker that ran this content. Null if the proxy could not be queried. */
      worker: z.string().nullable(),
      /** That worker's master, in case the control socket disappears. Null if unknown. */
      master: z.object({ pid: z.number(), start: z.string(), boot: z.string() }).nullable().default(null),
    })
    .nullable(),
  /** The key of the last successful validation (see `validationKey`). Empty if there is none. */
  validated: z.string(),
  /** Marker mode: checksums of user-written blocks that clusterduck took over. Null before its first write. */
  adopted: z.array(z.string()).nullable(),
  /** The file names in the last bundle. Empty for a single unnamed file, and before the first bundle. */
  files: z.array(z.string()).default([]),
  /** The paths that have been written, so that their content is not the user's. */
  written: z.array(z.string()).optional(),
  /** Why the reload that an operator requested has failed. Every update repeats it until it succeeds. */
  reloadError: z.string().optional(),
});

export type ApplierState = Readonly<z.infer<typeof stateSchema>>;

export interface ApplierStateStore {
  load(): Promise<ApplierState>;
  /** @throws ClusterduckError DISK_FAILED. */
  save(state: ApplierState): Promise<void>;
  /** The last content that the proxy loaded, for rollbacks. */
  loadLastGood(): Promise<string | null>;
  saveLastGood(text: string): Promise<void>;
}

/** The path prefix of an applier's state files. Multi-file targets get their own, as their state is incompatible. */
export function statePathPrefix(
  kind: ProxyType,
  stateDir: string,
  balancer: string,
  { files }: ProxyTargetConfig,
): string {
  return join(stateDir, kind, `${encodeURIComponent(balancer)}${files === undefined ? "" : "+files"}`);
}

export function applierStateStore(base: string, path: string): ApplierStateStore {
  const lastGoodPath = `${base}.clusterduck-last-good`;
  const empty: ApplierState = {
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
      const state = parseStateFile(stateSchema, text);
      // Discard a corrupt state file: that costs one reload, whereas failing would block all routing updates.
      if (state === null) return empty;
      return state.path === path ? state : { ...empty, fencing: state.fencing };
    },
    save: (state) => writeStateFile(`${base}.json`, JSON.stringify(state)),
    loadLastGood: () => readOrNull(lastGoodPath),
    saveLastGood: (text) => writeStateFile(lastGoodPath, text),
  };
}

/**
 * Keeps in memory what does not fit on a full disk, until a later `load` can write it. After a restart in between, the
 * applier has older state: it may reload needlessly, or accept a former leader's update, which the leader then replaces.
 */
export function toleratingFullDisk(store: ApplierStateStore): ApplierStateStore {
  let state: ApplierState | null = null;
  let lastGood: string | null = null;
  const unwritten = <Value>(write: Promise<void>, value: Value): Promise<Value | null> =>
    write.then(
      () => null,
      (thrown: unknown) => {
        if (isOutOfSpace(thrown)) return value;
        throw thrown;
      },
    );
  const save = async (next: ApplierState): Promise<void> => {
    state = await unwritten(store.save(next), next);
  };
  const saveLastGood = async (text: string): Promise<void> => {
    lastGood = await unwritten(store.saveLastGood(text), text);
  };
  return {
    save,
    saveLastGood,
    load: async () => {
      if (state !== null) await save(state);
      if (lastGood !== null) await saveLastGood(lastGood);
      return state ?? store.load();
    },
    loadLastGood: async () => lastGood ?? store.loadLastGood(),
  };
}

/** Parses and validates a JSON state file. Null if it is corrupt. */
export function parseStateFile<Data>(schema: z.ZodType<Data>, text: string): Data | null {
  return tryOr(() => schema.safeParse(JSON.parse(text)).data ?? null, null);
}

/** Atomically writes a private state file. @throws ClusterduckError DISK_FAILED. */
export async function writeStateFile(path: string, text: string): Promise<void> {
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  } catch (thrown) {
    throw causedBy(thrown, "DISK_FAILED", `Cannot create "${dirname(path)}"`);
  }
  const staged = await stageFile(path, text, 0o600, { isPrivate: true });
  await staged.commit();
}
