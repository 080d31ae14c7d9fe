/** The `file` source: watches one file, or all that match a pattern, in the format of Prometheus's `file_sd`. */
import { existsSync } from "node:fs";
import { readdir, readFile, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { FileSourceConfig } from "../../common/config/schema/sources.js";
import { sourceName } from "../../common/config/source-name.js";
import { hasCode, messageOf, tryOr } from "../../common/errors.js";
import { nodeKey } from "../../common/model/node.js";
import { describeIrregular } from "../../common/system/irregular-file.js";
import { sourceFailure } from "./source.js";
import type { ListedNode, NodeListing, SourceContext } from "./source.js";
import { SPLIT_HINT, decodeTargetFile, invalidTargetFile, isJsonPath } from "./target-groups.js";
import { parseTargetFile } from "./target-nodes.js";

/** Polling also detects renames, swapped symbolic links and changes on network file systems. */
const POLL_MS = 500;
/** Files that never stop changing are read after this many polls anyway. A file that failed is retried as often. */
const UNSETTLED_POLLS_MAX = 10;
/** `generate > targets.yaml` empties the file before it writes, so an empty file removes nodes only after this time. */
const EMPTY_HOLD_MS = 10_000;
/** Parsing blocks the agent's health checks, and YAML takes far longer than JSON. */
const MIB_MAX = { json: 16, yaml: 1 };

type TargetFile = {
  readonly version: string;
  /** When this version was first read, in monotonic time. */
  readonly sinceMs: number;
  /** Of the last usable version. Null if this process has read none. */
  readonly listing: NodeListing | null;
  /** Why this version is unusable. */
  readonly failure?: unknown;
};

type FileContext = Pick<SourceContext, "clock" | "signal" | "previous">;

/** Reads the files once they have been unchanged for one poll, so that a write in progress is not taken for the list. */
export async function* watchTargetFile(
  config: FileSourceConfig,
  context: FileContext,
): AsyncGenerator<NodeListing> {
  const { clock, signal, previous } = context;
  let files: ReadonlyMap<string, TargetFile> = new Map();
  // The saved list does not name the file of each node. A node that no file has listed may be from an unread one.
  let saved = previous();
  let polled: unknown;
  let listed: unknown;
  let unsettled = 0;
  for (let polls = 0; !signal.aborted; polls++) {
    const versions = new Map<string, string>();
    for (const path of await matchingPaths(config.path)) versions.set(path, await versionOf(path));
    unsettled = isDeepStrictEqual(versions, polled) ? 0 : unsettled + 1;
    const isRetryDue =
      polls % UNSETTLED_POLLS_MAX === 0 && [...files.values()].some((file) => "failure" in file);
    if ((isRetryDue || !isDeepStrictEqual(versions, listed)) && unsettled % UNSETTLED_POLLS_MAX === 0) {
      const next = await readChanged(config, versions, files, { ...context, saved });
      if (next !== null) {
        [files, listed] = [next, versions];
        const claimed = new Set(
          [...files.values()].flatMap(({ listing }) => listing?.nodes.map(nodeKey) ?? []),
        );
        const hasUnread = [...files.values()].some(({ listing }) => listing === null);
        saved = hasUnread ? saved.filter((node) => !claimed.has(nodeKey(node))) : [];
        yield combine(config, files, saved);
      }
    }
    polled = versions;
    await clock.sleep(POLL_MS, signal);
  }
}

/** The file name may have the wildcards of Go's `filepath.Match`: `*`, `?` and `[a-z]`. */
async function matchingPaths(path: string): Promise<readonly string[]> {
  const [folder, pattern] = [dirname(path), basename(path)];
  if (!/[*?[]/.test(pattern) || existsSync(path)) return [path];
  const source = pattern.replaceAll(/\[[^[\]]+\]|\*+|\\?[^\w]/g, (token) => {
    if (token.startsWith("*")) return ".*";
    return token === "?" ? "." : token.length > 1 ? token : `\\${token}`;
  });
  const matcher = tryOr(() => new RegExp(`^${source}$`, "s"), null);
  if (matcher === null) throw invalidTargetFile("its pattern is invalid", "Correct the source's path");
  const names = await readdir(folder).catch(rethrowMissing("directory"));
  return names.flatMap((name) => (matcher.test(name) ? join(folder, name) : [])).sort();
}

/** A text that changes whenever the file does. */
function versionOf(path: string): Promise<string> {
  return stat(path).then(
    ({ dev, ino, size, mtimeMs, ctimeMs }) => [dev, ino, size, mtimeMs, ctimeMs].join(),
    messageOf,
  );
}

/** Null if a file changed while it was read. */
async function readChanged(
  config: FileSourceConfig,
  versions: ReadonlyMap<string, string>,
  known: ReadonlyMap<string, TargetFile>,
  { clock, previous, saved }: FileContext & { readonly saved: readonly ListedNode[] },
): Promise<ReadonlyMap<string, TargetFile> | null> {
  const files = new Map<string, TargetFile>();
  for (const [path, version] of versions) {
    const before = known.get(path);
    if (before?.version === version && !("failure" in before)) {
      files.set(path, before);
      continue;
    }
    const sinceMs = before?.version === version ? before.sinceMs : clock.monotonicMs();
    try {
      const text = await readText(path);
      const hadNodes = (before?.listing?.nodes ?? saved).length > 0;
      if (text.trim() === "" && hadNodes && clock.monotonicMs() - sinceMs < EMPTY_HOLD_MS)
        throw invalidTargetFile("it is empty");
      files.set(path, { version, sinceMs, listing: parseTargetFile(text, { ...config, path }, previous()) });
    } catch (failure) {
      files.set(path, { version, sinceMs, listing: before?.listing ?? null, failure });
    }
    if (version !== (await versionOf(path))) return null;
  }
  return files;
}

async function readText(path: string): Promise<string> {
  const stats = await stat(path).catch(rethrowMissing("file"));
  const irregular = describeIrregular(stats);
  if (irregular !== null) throw invalidTargetFile(`it is ${irregular}`, "Set path to a regular file");
  const mibMax = isJsonPath(path) ? MIB_MAX.json : MIB_MAX.yaml;
  if (stats.size > mibMax * 2 ** 20) throw invalidTargetFile(`it is larger than ${mibMax} MiB`, SPLIT_HINT);
  return decodeTargetFile(await readFile(path));
}

function rethrowMissing(what: string): (thrown: unknown) => never {
  return (thrown) => {
    if (!hasCode(thrown, "ENOENT")) throw thrown;
    throw invalidTargetFile(`the ${what} does not exist`, "Create it, or correct the source's path");
  };
}

/** An unusable file keeps its last list. @throws if nothing is known, so that the coordinators keep the nodes. */
function combine(
  config: FileSourceConfig,
  files: ReadonlyMap<string, TargetFile>,
  kept: readonly ListedNode[],
): NodeListing {
  const unread = [...files.values()].filter(({ listing }) => listing === null);
  if (unread[0] !== undefined && unread.length === files.size && kept.length === 0) throw unread[0].failure;
  const first = new Map<string, ListedNode>();
  // A repeated target is one node. If its labels differ, the declaration reports the conflict.
  const nodes = [...files.values()]
    .flatMap(({ listing }) => listing?.nodes ?? [])
    .filter((node) => {
      const earlier = first.get(nodeKey(node));
      if (earlier === undefined) first.set(nodeKey(node), node);
      return !isDeepStrictEqual(earlier, node);
    });
  const problems = [...files].flatMap(([path, { listing, failure }]) =>
    failure === undefined
      ? (listing?.problems ?? [])
      : sourceFailure(sourceName({ ...config, path }), listing?.nodes ?? kept, failure),
  );
  return { nodes: [...nodes, ...kept], problems };
}
