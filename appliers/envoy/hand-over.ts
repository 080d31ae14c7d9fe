import { readdir, unlink } from "node:fs/promises";
import { join } from "node:path";

import { withDeadline } from "../../common/async/deadline.js";
import type { EnvoyResources } from "../../common/model/envoy-resources.js";
import { formatAddress } from "../../common/model/address.js";
import { generationOf, markerOf } from "../../common/model/generation.js";
import type { ProxyLink, ReloadContext, ReloadOutcome, Sight } from "../file/driver.js";
import { readOrNull, stageFile } from "../file/replace-file.js";
import { askEnvoy } from "./admin.js";
import type { Running } from "./admin.js";
import { folderOf, isOfResource, partsOf } from "./parts.js";
import type { Part } from "./parts.js";

/** Envoy reads a file within milliseconds; a listener may wait for its certificate. */
const TAKEN_MS = 5_000;
const POLL_MS = 5;

export type HandOver = {
  readonly link: ProxyLink;
  readonly reload: (context: ReloadContext) => Promise<ReloadOutcome>;
};

/**
 * How an Envoy gets what stands in `rendered`: its parts are moved into the places that it watches. It takes each by itself, and
 * runs on with what it had of one that it refuses.
 */
export function createHandOver(place: {
  /** What Envoy is started with. */
  readonly path: string;
  readonly balancer: string;
  readonly rendered: string;
}): HandOver {
  const { path, rendered } = place;

  /** Null: there is no rendering, or a person has edited it. */
  async function read(): Promise<{
    text: string;
    steps: readonly (readonly Part[])[];
    admin: string;
  } | null> {
    const text = await readOrNull(rendered);
    if (text === null) return null;
    try {
      return { text, steps: partsOf(text, place), admin: adminOf(text) };
    } catch {
      return null;
    }
  }

  async function look(): Promise<Sight> {
    const wanted = await read();
    if (wanted === null)
      return { kind: "unseen", problem: "no configuration has been written yet", why: "noWay" };
    const parts = wanted.steps.flat();
    const [changed] = await changedOf(parts);
    if (changed !== undefined)
      return {
        kind: "unseen",
        problem: `"${changed.path}" was modified or deleted outside clusterduck`,
        why: "failed",
      };
    if (wanted.admin === "")
      return { kind: "unseen", problem: 'set "admin" so that clusterduck can query Envoy', why: "noWay" };
    const running = await askEnvoy(wanted.admin);
    if (typeof running === "string") return { kind: "unseen", problem: running, why: "failed" };
    const [lacking] = lackingIn(running, parts);
    const isMatched = lacking === undefined;
    const marker = isMatched ? markerOf(generationOf(wanted.text)) : "";
    return {
      kind: "seen",
      running: { worker: null, marker, isYoungerThanFile: false },
      isMatched,
      difference: isMatched ? "" : `Envoy has not loaded "${lacking.path}"`,
      commands: 0,
      note: "",
    };
  }

  async function reload({ clock }: ReloadContext): Promise<ReloadOutcome> {
    const wanted = await read();
    if (wanted === null)
      return { kind: "rejected", problem: `"${rendered}" was modified while it was being applied` };
    const { steps, admin } = wanted;
    const parts = steps.flat();
    const before = admin === "" ? null : await askEnvoy(admin);
    const isSilent = typeof before === "string";
    const owed = new Set(await changedOf(parts));
    if (before !== null && !isSilent) for (const part of lackingIn(before, parts)) owed.add(part);
    // Nothing is owed when somebody wants Envoy to read all of it anew.
    const isAll = owed.size === 0 && !isSilent;
    for (const step of steps) await moveAll(step.filter((part) => isAll || owed.has(part)));
    await removeOthers(path, parts);

    if (before === null) return { kind: "reloaded", isProven: true };
    if (isSilent)
      return {
        kind: "notRunning",
        problem: `${before}; check that Envoy was started with "envoy -c ${path}"`,
      };
    return withDeadline(clock, TAKEN_MS, async (expired) => {
      for (;;) {
        const now = await askEnvoy(admin);
        if (typeof now === "string") return { kind: "notRunning", problem: now };
        const [lacking] = lackingIn(now, parts);
        if (lacking === undefined) return { kind: "reloaded", isProven: true };
        const refused = [...now.refusals].find(([what, times]) => times > (before.refusals.get(what) ?? 0));
        if (refused !== undefined)
          return {
            kind: "rejected",
            problem: `Envoy rejected the update of ${refused[0]}; see Envoy's log for the reason`,
          };
        if (now.unloaded.has(lacking.version)) {
          const problem = `Envoy cannot load the certificate named in "${lacking.path}"; check that the file exists and that Envoy can read it`;
          return { kind: "rejected", problem };
        }
        if (expired.aborted) {
          const problem = `Envoy did not load "${lacking.path}" within ${TAKEN_MS / 1_000} s; check that it was started with "envoy -c ${path}"`;
          return { kind: "rejected", problem };
        }
        await clock.sleep(POLL_MS);
      }
    });
  }

  return { link: { look, bring: look, worker: async () => null }, reload };
}

function adminOf(text: string): string {
  const { admin } = JSON.parse(text) as EnvoyResources;
  if (admin === undefined) return "";
  const { address, port_value: port } = admin["socket_address"] as { address: string; port_value: number };
  return formatAddress({ kind: "tcp", host: address, port });
}

function lackingIn({ versions, unloaded }: Running, parts: readonly Part[]): readonly Part[] {
  return parts.filter(({ version }) => version !== "" && (!versions.has(version) || unloaded.has(version)));
}

async function changedOf(parts: readonly Part[]): Promise<readonly Part[]> {
  const texts = await Promise.all(parts.map(({ path }) => readOrNull(path)));
  return parts.filter(({ text }, at) => texts[at] !== text);
}

/** Envoy may run as anybody, and nothing in these files is secret: certificates are named only. */
const MODE = 0o644;

/** Replacing a file starts processes that copy its attributes, and there is a file for each cluster. */
const CONCURRENT_MOVES = 16;

async function moveAll(parts: readonly Part[]): Promise<void> {
  for (let at = 0; at < parts.length; at += CONCURRENT_MOVES) {
    const batch = parts.slice(at, at + CONCURRENT_MOVES);
    await Promise.all(batch.map(async ({ path, text }) => (await stageFile(path, text, MODE)).commit()));
  }
}

/** Of clusters and certificates that are gone: Envoy reads only what it was told of. */
async function removeOthers(path: string, parts: readonly Part[]): Promise<void> {
  const folder = folderOf(path);
  const known = new Set(parts.map((part) => part.path));
  const files = (await readdir(folder)).filter(isOfResource).map((file) => join(folder, file));
  await Promise.all(files.filter((file) => !known.has(file)).map((file) => unlink(file)));
}
