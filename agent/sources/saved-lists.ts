import { readFileSync } from "node:fs";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import * as z from "zod";
import { validateNodeAttributes } from "../../common/config/node-attributes.js";
import { tagList } from "../../common/config/schema/tags.js";
import { name, nodeAddr } from "../../common/config/schema/values.js";
import { tryOr } from "../../common/errors.js";
import type { ListedNode } from "./source.js";

/** The last list of each source, by the source's name. */
export type SavedLists = Readonly<Record<string, readonly ListedNode[]>>;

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
  return tryOr<SavedLists>(
    () => savedLists.parse(JSON.parse(readFileSync(join(stateDir, FILE), "utf8"))),
    {},
  );
}

/** Concurrent writes take effect in the order of their calls. */
export function writeSavedLists(stateDir: string, lists: SavedLists): Promise<void> {
  return writeFileAtomic(join(stateDir, FILE), `${JSON.stringify(lists)}\n`, { mode: 0o640 });
}
