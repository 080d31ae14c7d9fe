/** The `file` source: a list of target groups in the format of Prometheus's `file_sd`. */
import { readFile, stat } from "node:fs/promises";
import { YAMLParseError, parse } from "yaml";
import * as z from "zod";
import type { FileSourceConfig } from "../../common/config/model.js";
import { name, scalarText } from "../../common/config/schema/values.js";
import { ClusterduckError, hasCode, messageOf } from "../../common/errors.js";
import { nodeAddress } from "../../common/model/address.js";
import { tagsField } from "../../common/model/tags.js";
import { describeIrregular } from "../../common/system/irregular-file.js";
import { attributesFromLabels, labelsUnder, parseLabel, tagsFromLabels } from "./labels.js";
import type { ListedNode, NodeListing, SourceContext } from "./source.js";

/** Polling also detects renames, swapped symbolic links and changes on network file systems. */
const POLL_MS = 500;
/** A file that never stops changing is read after this many polls anyway. */
const UNSETTLED_POLLS_MAX = 10;
/** Parsing blocks the agent's health checks. */
const FILE_BYTES_MAX = 2 ** 20;
const FORMAT_HINT = 'Write a list such as [{"targets": ["10.0.0.1:80"]}], or [] for no nodes';

const targetGroups = z.array(
  z.strictObject({
    targets: z.array(z.string()).nullable(),
    labels: z.record(z.string(), scalarText).nullish(),
  }),
);

/** Reads the file once it has been unchanged for one poll, so that a write in progress is not taken for the list. */
export async function* watchTargetFile(
  config: FileSourceConfig,
  { clock, signal }: Pick<SourceContext, "clock" | "signal">,
): AsyncGenerator<NodeListing> {
  let polled = "";
  let listed = "";
  let unsettled = 0;
  while (!signal.aborted) {
    const version = await versionOf(config.path);
    unsettled = version === polled ? 0 : unsettled + 1;
    if (version !== listed && unsettled % UNSETTLED_POLLS_MAX === 0) {
      const text = await readFile(config.path, "utf8");
      if (version === (await versionOf(config.path))) {
        yield { nodes: parseTargetFile(text, config), problems: [] };
        listed = version;
      }
    }
    polled = version;
    await clock.sleep(POLL_MS, signal);
  }
}

/** A text that changes whenever the file does. */
async function versionOf(path: string): Promise<string> {
  const stats = await stat(path).catch((thrown: unknown) => {
    throw hasCode(thrown, "ENOENT")
      ? invalid("the file does not exist", "Create it, or correct the source's path")
      : thrown;
  });
  const irregular = describeIrregular(stats);
  if (irregular !== null) throw invalid(`it is ${irregular}`, "Set path to a regular file");
  if (stats.size > FILE_BYTES_MAX)
    throw invalid("it is larger than 1 MiB", "Check that this is the right file");
  return [stats.dev, stats.ino, stats.size, stats.mtimeMs, stats.ctimeMs].join();
}

/**
 * One invalid entry rejects the whole file, because that is also what a truncated file looks like.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function parseTargetFile(text: string, config: FileSourceConfig): readonly ListedNode[] {
  if (text.trim() === "") throw invalid("it is empty");
  const parsed = targetGroups.safeParse(parseSyntax(text.replace(/^\ufeff/, ""), config.path));
  if (!parsed.success) {
    const [group, ...keys] = parsed.error.issues[0]?.path ?? [];
    if (group === undefined) throw invalid("it is not a list of target groups");
    const place = [`group ${Number(group) + 1}`, ...keys.slice(0, 1).map(String)].join(", ");
    throw invalid(`${place}: ${parsed.error.issues[0]?.message}`);
  }
  return parsed.data.flatMap(({ targets, labels }, index) => {
    try {
      const {
        cluster = config.cluster,
        tag_labels: tagPrefixes,
        ...rest
      } = labelsUnder("clusterduck_", labels ?? {});
      if (targets === null || targets.length === 0) return [];
      if (cluster === null)
        throw invalid("no cluster: add the label clusterduck_cluster, or set the source's cluster");
      const shared = {
        cluster: parseLabel("clusterduck_cluster", cluster, name),
        attributes: attributesFromLabels(rest),
        ...tagsField(tagsFromLabels(tagPrefixes, labels ?? {})),
      };
      return targets.map((target) => ({ ...shared, addr: nodeAddress(target) }));
    } catch (thrown) {
      throw invalid(`group ${index + 1}: ${messageOf(thrown)}`, "Correct the file");
    }
  });
}

/** The parsers' own messages are not passed on, because they quote the file. */
function parseSyntax(text: string, path: string): unknown {
  const isJson = path.endsWith(".json");
  try {
    return isJson ? JSON.parse(text) : parse(text, { schema: "failsafe", logLevel: "error" });
  } catch (thrown) {
    const line = thrown instanceof YAMLParseError ? thrown.linePos?.[0].line : undefined;
    throw invalid(
      `it is not valid ${isJson ? "JSON" : "YAML"}${line === undefined ? "" : ` (line ${line})`}`,
    );
  }
}

function invalid(problem: string, hint = FORMAT_HINT): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", problem, { hint });
}
