import { createHash } from "node:crypto";

import { counted } from "../../../../common/text/plural.js";

/*
 * Marker blocks: in a user's file, clusterduck manages only the lines between `#<servers>` (or `#<servers CLUSTER>`)
 * and `#</servers>`. A block starts with a header line that has a checksum of its server lines, so that manual edits
 * are detected instead of overwritten. Everything outside the markers is preserved byte for byte.
 */

export type Marker = { readonly kind: "open"; readonly cluster: string | null } | { readonly kind: "close" };

const OPEN = /^#<servers(?:\s+([A-Za-z0-9_.:-]+))?\s*>$/;
const CLOSE = "#</servers>";
const HEADER = /^# clusterduck generation ([0-9a-f]{64}) checksum ([0-9a-f]{16})\b/;

export function readMarker(line: string): Marker | null {
  if (!line.startsWith("#<")) return null;
  if (line === CLOSE) return { kind: "close" };
  const match = OPEN.exec(line);
  return match === null ? null : { kind: "open", cluster: match[1] ?? null };
}

export function isHeaderLine(line: string): boolean {
  return HEADER.test(line);
}

export type MarkerBlock = {
  readonly cluster: string | null;
  /** Line number of the opening marker, starting at 1. */
  readonly lineNumber: number;
  readonly header: { readonly generation: string; readonly checksum: string } | null;
  /** Checksum of the block's current lines. */
  readonly checksum: string;
  readonly isEmpty: boolean;
  readonly indentation: string;
  readonly lineEnding: string;
  /** Offsets of the block's content: from the end of the opening line to the start of the closing line. */
  readonly start: number;
  readonly end: number;
};

export type BlockSearch =
  | { readonly kind: "found"; readonly blocks: readonly MarkerBlock[] }
  | { readonly kind: "broken"; readonly problem: string };

/** A block whose closing marker has not been read yet. `line` and `number` are those of its opening marker. */
type OpenBlock = { line: string; number: number; cluster: string | null; start: number; body: string[] };

export function findBlocks(text: string): BlockSearch {
  const blocks: MarkerBlock[] = [];
  let open: OpenBlock | null = null;
  let position = 0;
  let number = 0;
  for (const line of text.split(/(?<=\n)/)) {
    number++;
    const marker = readMarker(line.trim());
    if (marker?.kind === "open") {
      if (open !== null)
        return broken(
          `line ${number} opens a marker block inside the block that starts at line ${open.number}`,
        );
      open = { line, number, cluster: marker.cluster, start: position + line.length, body: [] };
    } else if (marker?.kind === "close") {
      if (open === null) return broken(`line ${number} has "${CLOSE}" without a preceding "#<servers>"`);
      blocks.push(blockOf(open, position));
      open = null;
    } else {
      open?.body.push(line.trim());
    }
    position += line.length;
  }
  if (open !== null)
    return broken(`the marker block that starts at line ${open.number} has no closing "${CLOSE}"`);
  if (blocks.length === 0) {
    if (text.includes("\0"))
      return broken(
        "the file contains NUL bytes, as UTF-16 does; convert it, for example with `iconv -f UTF-16 -t UTF-8`",
      );
    return broken(
      `the file has no marker block; add the lines "#<servers>" and "${CLOSE}" to a backend or upstream`,
    );
  }
  return { kind: "found", blocks };
}

function broken(problem: string): BlockSearch {
  return { kind: "broken", problem };
}

function blockOf(open: OpenBlock, end: number): MarkerBlock {
  const header = HEADER.exec(open.body[0] ?? "");
  const lines = (header === null ? open.body : open.body.slice(1)).filter((line) => line !== "");
  return {
    cluster: open.cluster,
    lineNumber: open.number,
    header: header === null ? null : { generation: header[1] ?? "", checksum: header[2] ?? "" },
    checksum: checksumOf(lines),
    isEmpty: lines.length === 0,
    indentation: /^[ \t]*/.exec(open.line)?.[0] ?? "",
    lineEnding: open.line.endsWith("\r\n") ? "\r\n" : "\n",
    start: open.start,
    end,
  };
}

/** The checksum of a block. Takes trimmed lines, so that indentation and line endings do not count as edits. */
function checksumOf(lines: readonly string[]): string {
  return createHash("sha256").update(lines.join("\n")).digest("hex").slice(0, 16);
}

/** Parses rendered marker-mode text, which has one block per cluster, into the server lines of each cluster. */
export function readBundleBlocks(text: string): ReadonlyMap<string, readonly string[]> {
  const clusters = new Map<string, string[]>();
  let lines: string[] | null = null;
  for (const raw of text.split("\n")) {
    const line = raw.trim();
    const marker = readMarker(line);
    if (marker?.kind === "open") clusters.set(marker.cluster ?? "", (lines = []));
    else if (marker?.kind === "close") lines = null;
    else if (line !== "") lines?.push(line);
  }
  return clusters;
}

export type Replacement =
  | { readonly kind: "replaced"; readonly text: string; readonly adopted: readonly string[] }
  | { readonly kind: "refused"; readonly problem: string };

/**
 * Replaces the server lines in all marker blocks. A block without a header was written by the user. It is adopted
 * (overwritten) only if it is empty, on clusterduck's first write, or if the same lines were adopted before.
 * @param options.adopted Checksums of the blocks adopted so far. Null if clusterduck has never written the file.
 */
export function replaceBlocks(
  text: string,
  wanted: ReadonlyMap<string, readonly string[]>,
  options: { readonly generation: string; readonly adopted: readonly string[] | null },
): Replacement {
  const search = findBlocks(text);
  if (search.kind === "broken") return { kind: "refused", problem: search.problem };
  const adopted = new Set(options.adopted ?? []);
  const names = [...wanted.keys()];
  const filled = new Set<string>();
  const parts: string[] = [];
  let position = 0;
  for (const block of search.blocks) {
    const problem = clusterError(block, names) ?? manualEditError(block, options.adopted);
    if (problem !== null) return { kind: "refused", problem };
    if (block.header === null) adopted.add(block.checksum);
    const cluster = block.cluster ?? names[0] ?? "";
    filled.add(cluster);
    const content = contentOf(block, wanted.get(cluster) ?? [], options.generation);
    parts.push(text.slice(position, block.start), content);
    position = block.end;
  }
  const unfilled = names.find((name) => !filled.has(name));
  if (unfilled !== undefined) {
    const problem = `the file has no marker block for cluster "${unfilled}"; add "#<servers ${unfilled}>" and "${CLOSE}" to a backend or upstream`;
    return { kind: "refused", problem };
  }
  parts.push(text.slice(position));
  return { kind: "replaced", text: parts.join(""), adopted: [...adopted] };
}

/** Returns an error unless the block belongs to exactly one of the clusters. */
function clusterError(block: MarkerBlock, names: readonly string[]): string | null {
  if (block.cluster === null) {
    if (names.length === 1) return null;
    return `the block at line ${block.lineNumber} names no cluster, but the load balancer has ${counted(names.length, "cluster")}; write "#<servers CLUSTER>" with one of ${names.join(", ")}`;
  }
  if (names.includes(block.cluster)) return null;
  return `the block at line ${block.lineNumber} names cluster "${block.cluster}", which this load balancer does not serve; use one of ${names.join(", ")}`;
}

/** Returns an error if the block was edited by hand, or null if it may be overwritten. */
export function manualEditError(block: MarkerBlock, adopted: readonly string[] | null): string | null {
  if (block.isEmpty) return null;
  if (block.header !== null && block.header.checksum === block.checksum) return null;
  if (block.header === null && (adopted === null || adopted.includes(block.checksum))) return null;
  return (
    `the lines between the markers at line ${block.lineNumber} were edited by hand; move your lines outside ` +
    "the markers and empty the block, and clusterduck will fill it again"
  );
}

function contentOf(block: MarkerBlock, lines: readonly string[], generation: string): string {
  const header = `# clusterduck generation ${generation} checksum ${checksumOf(lines)}: edit outside the markers only`;
  return [header, ...lines].map((line) => `${block.indentation}${line}${block.lineEnding}`).join("");
}
