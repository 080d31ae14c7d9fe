import { createHash } from "node:crypto";

/** A rendered HAProxy configuration sets this variable, so that a running worker can report its generation. */
export const GENERATION_VARIABLE = "CD_GEN";

const MARKER_LINE = new RegExp(`^[ \\t]*setenv ${GENERATION_VARIABLE} .*\\n`, "m");
const MARKER_DIGITS = 16;

/** The content hash of a rendered text. It excludes the marker line, which contains the generation itself. */
export function generationOf(text: string): string {
  return createHash("sha256").update(text.replace(MARKER_LINE, "")).digest("hex");
}

/** Sets the generation in the text's marker line, if it has one. */
export function withMarker(text: string, generation: string): string {
  return text.replace(MARKER_LINE, (line) => line.replace(/(?<!\S)\S+\n$/, `${markerOf(generation)}\n`));
}

/** The shortened generation that the marker contains. */
export function markerOf(generation: string): string {
  return generation.slice(0, MARKER_DIGITS);
}
