import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import writeFileAtomic from "write-file-atomic";
import * as z from "zod";
import { backoffMs } from "../../common/async/backoff.js";
import { withAnySignal } from "../../common/async/any-signal.js";
import type { Clock } from "../../common/async/clock.js";
import { validateNodeAttributes } from "../../common/config/node-attributes.js";
import type { SourceConfig } from "../../common/config/schema/sources.js";
import { tagList } from "../../common/config/schema/tags.js";
import { name, nodeAddr } from "../../common/config/schema/values.js";
import { sourceName } from "../../common/config/source-name.js";
import { tryOr } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { formatDuration } from "../../common/text/duration.js";
import type { SourceListing } from "./declaration.js";
import { watchTargetFile } from "./file.js";
import { sourceFailure, withoutProcessState } from "./source.js";
import type { ListedNode, NodeListing, SourceContext } from "./source.js";
import { readJsonOrNull } from "../../common/system/read-or-empty.js";

export type NodeSourcesOptions = Pick<SourceContext, "coordinators"> & {
  readonly stateDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Runs a module's source. Every source yields a listing at the start and whenever it may have changed, until the signal
   * aborts. It throws if it cannot get the complete list. Its last list then stays in effect, and it is started again.
   */
  readonly watchSource: (config: SourceConfig, context: SourceContext) => AsyncIterable<NodeListing>;
  /** Called when `listings` has changed. */
  readonly onChange: () => void;
};

const RETRY_BACKOFF = { firstMs: 250, maxMs: 5_000 };
/** How long a starting source may hold back the changes of the others. */
const START_WAIT_MS = 15_000;

type RunningSource = {
  readonly config: SourceConfig;
  readonly stop: AbortController;
  listing: SourceListing;
  /** It has neither responded nor failed yet. */
  isStarting: boolean;
};

/** Runs the configured sources, restarts those that fail, and keeps their last lists, also on disk. */
export class NodeSources {
  readonly #options: NodeSourcesOptions;
  #sources: readonly RunningSource[] = [];
  #listings: readonly SourceListing[];
  #saved: SavedLists;
  #lastWrite: Promise<void> = Promise.resolve();

  constructor(configs: readonly SourceConfig[], options: NodeSourcesOptions) {
    this.#options = options;
    this.#saved = readSavedLists(options.stateDir);
    this.#listings = configs.map((config) => this.#savedListing(config));
  }

  get listings(): readonly SourceListing[] {
    return this.#listings;
  }

  /** Starts the sources that are new or changed, and stops those that are not in `configs`. */
  configure(configs: readonly SourceConfig[]): void {
    const before = this.#sources;
    this.#sources = configs.map(
      (config) => before.find((source) => isDeepStrictEqual(source.config, config)) ?? this.#start(config),
    );
    for (const source of before) if (!this.#sources.includes(source)) source.stop.abort();
    this.#publish();
  }

  async close(): Promise<void> {
    for (const source of this.#sources) source.stop.abort();
    await this.#lastWrite;
  }

  #savedListing(config: SourceConfig): SourceListing {
    const name = sourceName(config);
    return { name, nodes: this.#saved[name] ?? null, problems: [] };
  }

  #start(config: SourceConfig): RunningSource {
    const source = {
      config,
      stop: new AbortController(),
      listing: this.#savedListing(config),
      isStarting: true,
    };
    void this.#run(source);
    void this.#options.clock.sleep(START_WAIT_MS, source.stop.signal).then(() => {
      if (source.isStarting) this.#fail(source, new Error(`no list within ${formatDuration(START_WAIT_MS)}`));
    });
    return source;
  }

  async #run(source: RunningSource): Promise<void> {
    const { clock, coordinators } = this.#options;
    const { name } = source.listing;
    const stopped = source.stop.signal;
    const previous = (): readonly ListedNode[] => source.listing.nodes ?? [];
    let failures = 0;
    while (!stopped.aborted) {
      const attempt = new AbortController();
      await withAnySignal([stopped, attempt.signal], async (signal) => {
        try {
          for await (const listing of this.#watch(source.config, { clock, signal, previous, coordinators })) {
            failures = 0;
            this.#update(source, { name, ...listing });
          }
        } catch (thrown) {
          this.#fail(source, thrown);
        } finally {
          // Closes the connections that the source has left open.
          attempt.abort();
        }
      });
      await clock.sleep(backoffMs(RETRY_BACKOFF, ++failures), stopped);
    }
  }

  #watch(config: SourceConfig, context: SourceContext): AsyncIterable<NodeListing> {
    return config.type === "file"
      ? watchTargetFile(config, context)
      : this.#options.watchSource(config, context);
  }

  #fail(source: RunningSource, thrown: unknown): void {
    const { listing } = source;
    // Whether a process runs is known only while its source responds.
    const nodes = listing.nodes?.map(withoutProcessState) ?? null;
    this.#update(source, { ...listing, nodes, problems: [sourceFailure(listing.name, nodes, thrown)] });
  }

  #update(source: RunningSource, listing: SourceListing): void {
    if (source.stop.signal.aborted) return;
    const logged = new Set(source.listing.problems.map(({ message }) => message));
    for (const { message, hint, needsOtherHosts } of listing.problems)
      if (!logged.has(message) && needsOtherHosts !== true)
        this.#options.logger.warn("source.problem", { source: listing.name, message, hint });
    source.listing = listing;
    source.isStarting = false;
    this.#publish();
  }

  /** Waits for sources that are starting, so that a node does not leave while it moves from one source to another. */
  #publish(): void {
    if (this.#sources.some(({ isStarting }) => isStarting)) return;
    const listings = this.#sources.map(({ listing }) => listing);
    this.#save(listings);
    if (isDeepStrictEqual(listings, this.#listings)) return;
    this.#listings = listings;
    this.#options.onChange();
  }

  #save(listings: readonly SourceListing[]): void {
    const { stateDir, logger } = this.#options;
    const lists = Object.fromEntries(
      listings.flatMap(({ name, nodes }) => (nodes === null ? [] : [[name, nodes.map(withoutProcessState)]])),
    );
    if (isDeepStrictEqual(lists, this.#saved)) return;
    this.#saved = lists;
    this.#lastWrite = writeSavedLists(stateDir, lists).catch((error: unknown) =>
      logger.warn("source.not_saved", { error }),
    );
  }
}

/** The last list of each source, by the source's name. */
type SavedLists = Readonly<Record<string, readonly ListedNode[]>>;

const FILE = "sources.json";

const attributes = z.record(z.string(), z.unknown()).transform(validateNodeAttributes);
const savedLists = z.record(
  z.string(),
  z.array(
    z.object({
      cluster: name,
      addr: nodeAddr,
      attributes,
      tags: tagList.exactOptional(),
      isStopped: z.literal(true).exactOptional(),
    }),
  ),
);

/** An unusable file counts as missing: the coordinators then keep the agent's nodes until its sources respond. */
export function readSavedLists(stateDir: string): SavedLists {
  return tryOr<SavedLists>(() => savedLists.parse(readJsonOrNull(join(stateDir, FILE))), {});
}

/** Concurrent writes take effect in the order of their calls. */
export function writeSavedLists(stateDir: string, lists: SavedLists): Promise<void> {
  return writeFileAtomic(join(stateDir, FILE), `${JSON.stringify(lists)}\n`, { mode: 0o640 });
}
