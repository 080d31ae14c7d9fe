import { join } from "node:path";
import { readFile } from "node:fs/promises";
import writeFileAtomic from "write-file-atomic";
import type { Clock } from "../../common/async/clock.js";
import { serialQueue } from "../../common/async/serial-queue.js";
import { RepeatFilter } from "../../common/logging/failure-log-throttle.js";
import { allows } from "../state/features.js";
import { secretValuesField } from "../../common/config/secrets/variables.js";
import { isExtensionKey } from "../../common/config/yaml/preprocess.js";
import { assertNoNewConflicts } from "../../common/config/proxies/balancer-conflicts.js";
import { FileTroubleTracker, reloadCommand } from "../../common/config/files/file-trouble.js";
import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import { assertHasSettings } from "../../common/config/files/projected-file.js";
import { mergeConfigs } from "../../common/config/yaml/merge.js";
import { withoutPassphrase } from "../../common/config/secrets/without-passphrase.js";
import { parseYaml } from "../../common/config/yaml/document.js";
import { anchorKeysOf } from "../../common/config/yaml/nodes.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { ReloadConsent } from "../../common/daemon/reload.js";
import { shellArg } from "../../common/text/shell-quote.js";
import type { ReplicatedConfig } from "../../common/config/model.js";
import type { NodeRecord } from "../state/model.js";
import { formatAge } from "../../common/text/duration.js";
import { validateModules } from "../api/methods/config/validate-modules.js";
import { hasHash, hashesOf, configHashOf } from "./file-config.js";
import type { ConfigFile, ConfigFileSource } from "./file-config.js";
import {
  planProjectedFile,
  PROJECTION_DELAY_MAX_MS,
  projectedFileField,
  sharedSinceMs,
} from "./projected-versions.js";
import type { Replica } from "../replica/replica.js";
import { requireConfigFeatures } from "../api/rpc/feature-gate.js";
import { configLossesOf, configRisksOf } from "../state/config/config-losses.js";
import { clusterNodes } from "../state/state.js";

export type ConfigFileSyncOptions = {
  readonly coordinatorId: string;
  readonly directory: string;
  /** Rereads and parses the file. Null if the configuration does not come from a file and is never reloaded. */
  readonly source: ConfigFileSource | null;
  /** This is the only coordinator, so no other coordinator's file can have been applied. */
  readonly isAlone: boolean;
  /** The extension modules that the configuration may refer to. See `ControlContext`. */
  readonly extensions: Readonly<Record<string, string>>;
  /** The declared nodes that a configuration would remove, because it no longer allows their agents. */
  readonly evictedBy?: (config: ReplicatedConfig) => readonly NodeRecord[];
  /** Rereads the certificates, as a reload of this file does. Rejects if they are unusable. */
  readonly reloadTls?: (file: ConfigFile) => Promise<void>;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
};

/** The file's content when it was last applied, or first seen. */
type SeenFile = {
  readonly hash: string;
  readonly text: string;
  /** For a file in a ConfigMap, the ID in `ProjectedFileRecord.versions` that this coordinator has reached. */
  readonly versionId?: number | undefined;
};

export type AppliedFile = {
  /** Whether the running configuration changed. */
  readonly hasChanged: boolean;
  /** Names the removals that may have stopped a cluster's traffic. */
  readonly warning?: string;
};

/** Null if another change was committed first. */
type Outcome = (AppliedFile & Pick<SeenFile, "versionId">) | null;

const PROGRAM = "duck-coordinator";
const SEEN_FILE_NAME = "config-seen.json";
const RETRY_MS = 1_000;
/** How often to retry when the running configuration changes concurrently. */
const ATTEMPTS_MAX = 10;

/**
 * Applies this coordinator's file to the replicated configuration, but only if the file was edited since it was last
 * applied, so a restart with a stale file reverts nothing. Edits are merged with changes made elsewhere. On a conflict,
 * the running configuration stays (docs/decisions/replicated-state.md#configuration-precedence).
 */
export class ConfigFileSync {
  readonly #options: ConfigFileSyncOptions;
  readonly #problemTracker: FileTroubleTracker;
  readonly #enqueue = serialQueue();
  /** The last file that was handled without an error. */
  #accepted: ConfigFile | null = null;
  /** The hash and text of `#accepted`, if it is in a ConfigMap. */
  #shared: SeenFile | null = null;
  /** Aborted when the file that waits for the other coordinators is replaced. */
  #waiting = new AbortController();

  constructor(options: ConfigFileSyncOptions) {
    const { source, replica, clock } = options;
    this.#options = options;
    this.#problemTracker = new FileTroubleTracker({
      path: source?.path ?? null,
      program: PROGRAM,
      recheck: () => this.#recheckFile(),
      revision: () => replica.state.config.revision,
      clock,
    });
  }

  /** Why the file is not applied. Null if there is no problem. */
  get fileProblem(): FileTrouble | null {
    return this.#problemTracker.current ?? this.#staleVolumeWarning();
  }

  recordRejection(error: unknown): void {
    this.#waiting.abort();
    this.#problemTracker.recordRejection(error);
  }

  close(): void {
    this.#waiting.abort();
    this.#problemTracker.close();
  }

  /** Applies the file, retrying until a leader responds. Never rejects: a refused file changes nothing. */
  applyAtStart(file: ConfigFile, isAgreed = false): Promise<void> {
    return this.#applyWhile(file, () => this.#accepted === null, isAgreed);
  }

  /** `isCurrent` keeps a retry from undoing a newer file. */
  async #applyWhile(file: ConfigFile, isCurrent: () => boolean, isAgreed = false): Promise<void> {
    const { clock, logger, signal } = this.#options;
    const failures = new RepeatFilter();
    while (!signal.aborted) {
      try {
        await this.#enqueue(async () => isCurrent() && this.#applyNow(file, isAgreed));
        return;
      } catch (thrown) {
        if (signal.aborted) return;
        const message = messageOf(thrown);
        if (failures.isNew(message)) logger.warn("config.not_taken", { message });
        // A refused file is a permanent error. Other errors, such as a missing leader, are temporary.
        if (thrown instanceof FileRefused) {
          this.recordRejection(thrown);
          return;
        }
        await clock.sleep(RETRY_MS, signal);
      }
    }
  }

  /**
   * Applies the file's edits.
   * @throws FileRefused if the file cannot be applied as it is; ClusterduckError while there is no leader.
   */
  async apply(file: ConfigFile, { isAgreed, keepsRunning = false }: ReloadConsent): Promise<AppliedFile> {
    this.#waiting.abort();
    const applied = await this.#enqueue(() =>
      keepsRunning ? this.#skip(file) : this.#applyNow(file, isAgreed),
    );
    this.#problemTracker.clear();
    return applied;
  }

  /** Changes nothing. @throws what `apply` would throw for this file without a confirmation, if there is a leader. */
  async check(file: ConfigFile): Promise<void> {
    const { revision, projectedFile, yaml } = this.#options.replica.state.config;
    if (revision === 0) return this.#validate(file, revision);
    const base =
      (sharedSinceMs(file) === null ? undefined : projectedFile?.yaml) ?? (await this.#readSeen())?.text;
    if (base === undefined) return;
    const next = await this.#merge(file, base, yaml);
    this.#assertNoRemovals(next, file);
    await this.#validate(next, revision);
  }

  /** Makes the file the base of the next merge without applying it, so that only later edits take effect. */
  async #skip(file: ConfigFile): Promise<AppliedFile> {
    if (sharedSinceMs(file) !== null)
      throw new FileRefused(
        "INVALID_ARGUMENT",
        "Cannot use --keep with a ConfigMap, which all coordinators share",
        {
          hint: "To keep the running configuration, revert the ConfigMap",
        },
      );
    if (this.#options.replica.state.config.revision === 0)
      throw new FileRefused("INVALID_ARGUMENT", "Cannot use --keep: there is no running configuration yet");
    await this.#writeSeen({ hash: configHashOf(file.config.replicated), text: file.text });
    this.#accepted = file;
    return { hasChanged: false };
  }

  async #applyNow(file: ConfigFile, isAgreed: boolean): Promise<AppliedFile> {
    await this.#options.replica.readBarrier();
    const hash = configHashOf(file.config.replicated);
    const seen = await this.#readSeen();
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const outcome = await this.#attempt(file, seen, isAgreed);
      if (outcome === null) continue;
      const { versionId, ...applied } = outcome;
      if (seen?.hash !== hash || seen.versionId !== versionId)
        await this.#writeSeen({ hash, text: file.text, versionId });
      this.#accepted = file;
      this.#shared = sharedSinceMs(file) === null ? null : { hash, text: withoutPassphrase(file.text) };
      return applied;
    }
    throw new ClusterduckError(
      "CONFLICT",
      "Cannot apply the file: the running configuration keeps changing concurrently",
    );
  }

  async #attempt(file: ConfigFile, seen: SeenFile | null, isAgreed: boolean): Promise<Outcome> {
    const { replica, clock, logger, isAlone } = this.#options;
    const { revision, projectedFile, fileHash, value } = replica.state.config;
    const { replicated } = file.config;
    if (revision === 0) return this.#propose(file, file, 0);
    const isEdited = seen !== null && !hasHash(replicated, seen.hash);
    const writtenAtMs = sharedSinceMs(file);
    if (projectedFile !== undefined && writtenAtMs !== null) {
      // With a variable such as ${POD_NAME}, one text has another hash on each coordinator.
      const isAppliedText = !isEdited && withoutPassphrase(file.text) === projectedFile.yaml;
      const hashes = new Set([...hashesOf(replicated), ...(isAppliedText ? [fileHash] : [])]);
      const previousId = isAlone || isAgreed ? projectedFile.versions.at(-1)?.id : seen?.versionId;
      const plan = planProjectedFile(projectedFile, { hashes, writtenAtMs, previousId }, clock.wallMs());
      if (plan.kind === "apply") return this.#applyEdited(file, projectedFile.yaml, isAgreed);
      if (plan.kind === "wait") void this.#applyLater(file, plan.delayMs);
      return { hasChanged: false, versionId: plan.id };
    }
    if (isEdited) return this.#applyEdited(file, seen.text, isAgreed);
    if (seen === null && configHashOf(value) !== configHashOf(replicated)) {
      const message =
        "This coordinator's file differs from the running configuration and was not applied: edit the file and reload, or use duckctl config apply";
      logger.warn("config.file_differs", { message });
    }
    return { hasChanged: false };
  }

  async #applyLater(file: ConfigFile, delayMs: number): Promise<void> {
    const { clock, logger } = this.#options;
    this.#waiting.abort();
    this.#waiting = new AbortController();
    const { signal } = this.#waiting;
    const message = `The file is a version that another coordinator has replaced. It is applied in ${formatAge(delayMs)}, unless it changes`;
    logger.info("config.postponed", { message });
    await clock.sleep(delayMs, AbortSignal.any([signal, this.#options.signal]));
    await this.#applyWhile(file, () => !signal.aborted && this.#accepted === file);
  }

  /** Reports a volume that does not receive the applied version of its ConfigMap. */
  #staleVolumeWarning(): FileTrouble | null {
    const { replica, clock } = this.#options;
    const { projectedFile, fileHash } = replica.state.config;
    if (this.#shared === null || projectedFile === undefined) return null;
    const ageMs = clock.wallMs() - projectedFile.appliedAtMs;
    if (
      ageMs < PROJECTION_DELAY_MAX_MS ||
      this.#shared.hash === fileHash ||
      this.#shared.text === projectedFile.yaml
    )
      return null;
    return {
      message: "The configuration file differs from the version that another coordinator has applied",
      hint: "Restart this pod, so that it loads the current ConfigMap",
      sinceMs: clock.monotonicMs() - ageMs,
      isPending: true,
    };
  }

  async #applyEdited(file: ConfigFile, base: string, isAgreed: boolean): Promise<Outcome> {
    const { state } = this.#options.replica;
    const { revision, yaml, value } = state.config;
    const next = await this.#merge(file, base, yaml);
    const hasChanged = configHashOf(next.config.replicated) !== configHashOf(value);
    // A ConfigMap's version is recorded even if it changes nothing, because it is the base of the next merge.
    if (!hasChanged && (sharedSinceMs(file) === null || !allows(state, "projectedFiles")))
      return { hasChanged };
    if (!isAgreed) this.#assertNoRemovals(next, file);
    const { replicated } = next.config;
    const risks = configRisksOf(state, replicated, this.#options.evictedBy?.(replicated) ?? []);
    const outcome = await this.#propose(next, file, revision);
    if (outcome === null || risks.length === 0) return outcome && { ...outcome, hasChanged };
    const warning = `The file removed ${risks.join(", ")}. To undo that, revert the edit and reload`;
    this.#options.logger.warn("config.risky_removal", { message: warning });
    return { ...outcome, hasChanged, warning };
  }

  /** The removals that need confirmation. An empty `x-` anchor key that older versions read as a cluster is exempt. */
  #removalsToConfirm({ text, config: { replicated } }: ConfigFile): readonly string[] {
    const { state } = this.#options.replica;
    const empty = Object.entries(state.config.value.clusters).filter(
      ([name]) => isExtensionKey(name) && clusterNodes(state, name).length === 0,
    );
    if (empty.length === 0) return configLossesOf(state, replicated);
    const anchorKeys = anchorKeysOf(parseYaml(text));
    const exempt = Object.fromEntries(empty.filter(([name]) => anchorKeys.has(name)));
    return configLossesOf(state, { ...replicated, clusters: { ...exempt, ...replicated.clusters } });
  }

  /** Three-way merge of the file and the running `yaml`, from the last applied text `base`. @throws FileRefused */
  async #merge(file: ConfigFile, base: string, yaml: string): Promise<ConfigFile> {
    const { source } = this.#options;
    const merged = mergeConfigs({ base, ours: file.text, theirs: yaml });
    if (merged.kind === "conflict") {
      const conflictingKeys = merged.paths.join(", ");
      const message = `Cannot apply the file: ${conflictingKeys} changed both in the file and in the running configuration (through duckctl config apply or another coordinator's file). The running configuration is unchanged`;
      throw new FileRefused("CONFLICT", message, { hint: this.#conflictHint(file) });
    }
    if (merged.text === file.text || source === null) return file;
    try {
      return await source.parse(merged.text);
    } catch (thrown) {
      const message = `Cannot apply the file: merged with other changes to the running configuration, it is invalid: ${messageOf(thrown)}`;
      throw new FileRefused("CONFLICT", message, { hint: this.#conflictHint(file), cause: thrown });
    }
  }

  /** @throws FileRefused if the configuration is rejected. */
  async #validate(next: ConfigFile, ifRevision: number): Promise<void> {
    const { replica, clock } = this.#options;
    const triggers = Object.values(next.config.replicated.clusters).flatMap((cluster) => cluster.triggers);
    // At bootstrap (revision 0), wait for the coordinators' feature levels only if a trigger has `run_on`. Until they
    // are known, every trigger would run on the leader.
    if (ifRevision > 0 || triggers.some(({ runOn }) => runOn !== undefined))
      await requireConfigFeatures({ replica, clock }, next.config.replicated);
    try {
      assertNoNewConflicts(next.config.replicated, replica.state.config.value);
      await validateModules(this.#options, next.config.replicated);
    } catch (thrown) {
      if (!(thrown instanceof ClusterduckError) || thrown.code !== "CONFIG_INVALID") throw thrown;
      throw new FileRefused(thrown.code, thrown.message, { hint: thrown.hint });
    }
  }

  /** @throws FileRefused if the configuration is rejected. */
  async #propose(next: ConfigFile, file: ConfigFile, ifRevision: number): Promise<Outcome> {
    const { replica, clock, coordinatorId } = this.#options;
    await this.#validate(next, ifRevision);
    const projected = projectedFileField(replica.state, file, clock.wallMs());
    const { result } = await replica.propose(
      {
        type: "applyConfig",
        config: next.config.replicated,
        yaml: withoutPassphrase(next.text),
        // The first configuration precedes the feature level. An older coordinator ignores this field.
        ...((ifRevision === 0 || allows(replica.state, "secretVariables")) &&
          secretValuesField(next.config.secretValues)),
        ...projected,
        source: "file",
        fileHash: configHashOf(file.config.replicated),
        ifRevision,
      },
      `file:${coordinatorId}`,
    );
    if (result.isAccepted)
      return { hasChanged: true, versionId: projected.projectedFile?.versions.at(-1)?.id };
    if (replica.state.config.revision !== ifRevision) return null;
    throw new FileRefused("CONFLICT", `Cannot apply the file: ${result.message}`);
  }

  /** @throws FileRefused if `next`, the result of merging `file`, needs confirmation. */
  #assertNoRemovals(next: ConfigFile, file: ConfigFile): void {
    const removals = this.#removalsToConfirm(next);
    if (removals.length === 0) return;
    const confirm = reloadCommand(PROGRAM, this.#options.source?.path ?? "FILE", "--yes");
    throw new FileRefused(
      "INVALID_ARGUMENT",
      `The file was not applied, because it needs confirmation: it removes ${removals.join(", ")}`,
      {
        hint: `${this.#keepHint(file)}. To delete what the file removes, and stop its traffic and failover: ${confirm}`,
      },
    );
  }

  #conflictHint(file: ConfigFile): string {
    const path = shellArg(this.#options.source?.path ?? "FILE");
    return `Compare them: duckctl config diff ${path}. ${this.#keepHint(file)}. To discard every change that is not in the file: duckctl config apply ${path}`;
  }

  #keepHint(file: ConfigFile): string {
    if (sharedSinceMs(file) !== null) return "To keep the running configuration, revert the ConfigMap";
    const command = reloadCommand(PROGRAM, this.#options.source?.path ?? "FILE", "--keep");
    return `To keep the running configuration and ignore the file's edits, run on the coordinator's host: ${command}`;
  }

  /** Rereads the file, and returns whether it is in effect. @throws what a reload would throw. */
  async #recheckFile(): Promise<boolean> {
    const { source, reloadTls } = this.#options;
    if (source === null) return false;
    const file = await source.read();
    if (sharedSinceMs(file) !== null) assertHasSettings(file.text, source.path);
    const isInEffect = await this.#enqueue(() => this.#acceptIfInEffect(file));
    if (!isInEffect) await this.check(file);
    await reloadTls?.(file);
    return isInEffect;
  }

  /** True if the file equals its last applied version, or the running one (then it is marked as seen). */
  async #acceptIfInEffect(file: ConfigFile): Promise<boolean> {
    const hash = configHashOf(file.config.replicated);
    if ((await this.#readSeen())?.hash === hash) return true;
    const running = this.#options.replica.state.config.value;
    // An automatic reload records a ConfigMap's version.
    if (sharedSinceMs(file) !== null || configHashOf(running) !== hash) return false;
    await this.#writeSeen({ hash, text: file.text });
    return true;
  }

  async #readSeen(): Promise<SeenFile | null> {
    try {
      const text = await readFile(join(this.#options.directory, SEEN_FILE_NAME), "utf8");
      const seen = JSON.parse(text) as Partial<SeenFile>;
      if (typeof seen.hash === "string" && typeof seen.text === "string")
        return { hash: seen.hash, text: seen.text, versionId: seen.versionId };
    } catch {
      // A missing or truncated record counts as "never seen", which leaves the running configuration unchanged.
    }
    const { source, yaml, value } = this.#options.replica.state.config;
    // With a single coordinator, a configuration that came from a file came from this one.
    return this.#options.isAlone && source === "file" ? { hash: configHashOf(value), text: yaml } : null;
  }

  async #writeSeen(file: SeenFile): Promise<void> {
    const seen: SeenFile = { ...file, text: withoutPassphrase(file.text) };
    await writeFileAtomic(join(this.#options.directory, SEEN_FILE_NAME), `${JSON.stringify(seen)}\n`, {
      mode: 0o600,
    });
  }
}

/** The file itself is the cause, so a retry would fail too. */
class FileRefused extends ClusterduckError {}
