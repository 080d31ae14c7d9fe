import { createHash } from "node:crypto";
import { stat } from "node:fs/promises";

import type { ProxyTargetConfig } from "../../common/config/model.js";
import { counted } from "../../common/text/plural.js";
import { withAnySignal } from "../../common/async/any-signal.js";
import { probeNewBinds } from "./bind-probe.js";
import { NEW_FILE_MODE, adoptedOf, done, nothing, remember } from "./change-parts.js";
import type { Change, ChangeTools, Result } from "./change-parts.js";
import { isRunningStructure, parseDiskState } from "./disk-state.js";
import { canAsk } from "./driver.js";
import type { Sight, SocketOutage, Validation } from "./driver.js";
import { load } from "./load.js";

/** Longer than the largest file takes that is known to us (10,000 servers: 1.1 s). */
const VALIDATION_PATIENCE_MS = 5_000;
const NEWER_POLL_MS = 50;

/** Makes one change, from the sockets to the file to the reload. @throws ClusterduckError DISK_FAILED. */
export async function changeProxy(tools: ChangeTools, change: Change): Promise<Result> {
  const { proxy, target, store } = tools;
  const { bundle, memory, onDisk, desired } = change;
  const disk = onDisk === null ? null : parseDiskState(onDisk, desired.owned, memory, proxy);
  const before = disk?.servers ?? [];

  const sight = await proxy.link.bring(desired.facts.servers, before);
  const isCurrent =
    isRunningStructure(desired.facts.structure, sight, memory, disk) && bundle.mustReload !== true;
  const isSame = onDisk === desired.text;
  const hasLoaded = memory.loaded?.checksum === desired.checksum && bundle.mustReload !== true;
  if (isSame && (isCurrent || (!canAsk(sight) && (hasLoaded || target.reload.kind === "none")))) {
    const didCommand = sight.kind === "seen" && sight.commands > 0;
    await remember(tools, change, memory.validated, sight);
    return done(bundle, didCommand ? "runtime" : "unchanged", sight, isCurrent, []);
  }
  const outage = (await proxy.processes?.outageOf(sight, memory.loaded?.master ?? null)) ?? null;
  if (isSame && hasLoaded && outage !== null) {
    const known = await loadedBefore(tools, change, sight, outage);
    if (known !== null) return known;
  }

  let warnings: readonly string[] = [];
  let validated = memory.validated;
  if (!isSame) {
    const written = await write(tools, change, isCurrent);
    if (written.kind === "refused") {
      return {
        ...nothing(written.problem),
        appliedGeneration: disk?.generation ?? "",
        warnings: fenceNote(sight),
      };
    }
    ({ warnings, validated } = written);
  }
  if (isCurrent) {
    await Promise.all([remember(tools, change, validated, sight), store.saveLastGood(desired.text)]);
    return done(bundle, "runtime", sight, true, warnings);
  }
  return load(tools, change, { validated, warnings, sight, before, outage });
}

/** The file was loaded while the proxy could be asked, or during the outage: no second reload. Null when it has ended since. */
async function loadedBefore(
  tools: ChangeTools,
  change: Change,
  sight: Sight,
  outage: SocketOutage,
): Promise<Result | null> {
  const { bundle, memory } = change;
  const unchanged = done(bundle, "unchanged", sight, false, []);
  if (outage.master !== null) {
    await remember(tools, change, memory.validated, sight, outage);
    return { ...unchanged, warnings: [outage.warning] };
  }
  const isUnproven = memory.loaded?.worker === null && memory.loaded.master === null;
  if (!isUnproven || tools.target.reload.kind !== "command") return null;
  await remember(tools, change, memory.validated, sight, outage);
  return { ...unchanged, error: outage.unverifiedError };
}

type Written =
  | { readonly kind: "written"; readonly warnings: readonly string[]; readonly validated: string }
  | { readonly kind: "refused"; readonly problem: string };

/** Validates and replaces the file. Nothing is replaced when the proxy would refuse it. */
async function write(tools: ChangeTools, change: Change, needsNoReload: boolean): Promise<Written> {
  const { target, files, store } = tools;
  const { desired, memory, bundle, onDisk } = change;
  const key = await validationKey(desired.facts.structure, target);
  const staged = await files.stage(desired.text, tools.proxy.newFileMode ?? NEW_FILE_MODE);
  const warnings = [...staged.warnings];
  try {
    // Weight and `disabled` of our own lines are typed values: a structure that has passed needs no second look.
    if (key !== memory.validated) {
      const [validation, bindProblem] = await Promise.all([
        validate(tools, change, staged.temporaryPath),
        needsNoReload || desired.owned === "markers" ? null : bindProblemOf(tools, desired.text, onDisk),
      ]);
      const problem = validation.kind === "invalid" ? validation.problem : bindProblem;
      if (problem !== null) {
        await staged.discard();
        return { kind: "refused", problem };
      }
      if (validation.kind === "valid") warnings.push(...validation.warnings);
    }
    if (change.signal.aborted) {
      await staged.discard();
      return { kind: "refused", problem: `Applying generation ${bundle.generation} was cancelled` };
    }
    await store.save({ ...memory, fencing: bundle.fencing, validated: key, adopted: adoptedOf(change) });
  } catch (thrown) {
    await staged.discard();
    throw thrown;
  }
  await staged.commit();
  return { kind: "written", warnings, validated: key };
}

/** A validator that hangs must not keep a newer change waiting: what that can do without a file is done first. */
async function validate(
  { target, proxy, clock, hasNewer }: ChangeTools,
  { signal, bundle }: Change,
  temporaryPath: string,
): Promise<Validation> {
  const ended = new AbortController();
  const isTooLong = new AbortController();
  const watch = async (): Promise<void> => {
    await clock.sleep(VALIDATION_PATIENCE_MS, ended.signal);
    while (!ended.signal.aborted && !hasNewer()) await clock.sleep(NEWER_POLL_MS, ended.signal);
    if (!ended.signal.aborted) isTooLong.abort();
  };
  const watching = watch();
  const validation = await withAnySignal([signal, isTooLong.signal], (either) =>
    proxy.validate(temporaryPath, either),
  );
  ended.abort();
  await watching;
  if (!isTooLong.signal.aborted || validation.kind === "valid") return validation;
  const seconds = VALIDATION_PATIENCE_MS / 1_000;
  const problem = `Validation of generation ${bundle.generation} with "${target.program}" was stopped after more than ${seconds} s because a newer update was waiting; check why that program is slow`;
  return { kind: "invalid", problem };
}

async function bindProblemOf(
  { store, proxy }: ChangeTools,
  text: string,
  onDisk: string | null,
): Promise<string | null> {
  const lastGood = await store.loadLastGood();
  // Nothing can run yet with a file that never was, and it may take the place of what holds the port: that is stopped when
  // the file is there to start with.
  if (onDisk === null && lastGood === null) return null;
  // Ports of the last good file are the proxy's own, even when somebody has removed the file meanwhile.
  return probeNewBinds(proxy.endpoints(text), proxy.endpoints(`${onDisk ?? ""}\n${lastGood ?? ""}`));
}

/** Changes whenever an earlier pass of the validator no longer stands for this content. */
async function validationKey(structure: string, { program, extraFiles }: ProxyTargetConfig): Promise<string> {
  const hash = createHash("sha256").update(`${structure}\n${program}\n`);
  for (const file of extraFiles) {
    const found = await stat(file).catch(() => null);
    hash.update(`${file} ${found?.ino} ${found?.size} ${found?.mtimeMs}\n`);
  }
  return hash.digest("hex");
}

function fenceNote(sight: Sight): readonly string[] {
  if (sight.kind === "unseen" || sight.commands === 0) return [];
  return [
    `The file was not changed; ${counted(sight.commands, "server change")} went to the running proxy through the runtime API`,
  ];
}
