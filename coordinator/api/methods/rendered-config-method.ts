import type { StructuredPatch } from "diff";

import type { Grant } from "../../../common/auth/roles.js";
import { maskLine } from "../../../common/config/secrets/masks.js";
import { ClusterduckError } from "../../../common/errors.js";
import { displayText } from "../../../common/model/file-texts.js";
import type { RenderedGeneration } from "../../deliver/rendered-history.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireBalancer } from "../rpc/arguments.js";

/** The most added and removed lines in a diff. Its cost grows with the square of their number. */
const CHANGED_LINES_MAX = 1_000;
const CONTEXT_LINES = 3;

/** Returns a load balancer's wanted files and their diff from an earlier generation, with secrets masked. */
export function renderedConfigMethod({
  replica,
  renderedHistory,
}: Pick<ControlContext, "replica" | "renderedHistory">): ControlHandlers["getRenderedConfig"] {
  return async (request, { who }) => {
    const { name } = request;
    const { balancers } = replica.state.config.value;
    const configured = Object.hasOwn(balancers, name) ? balancers[name] : undefined;
    const known = renderedHistory.generationsOf(name);
    // The check comes first, because the error for an unknown name lists all load balancers.
    const isDenied = configured === undefined ? who.clusters !== null : !maySee(who, configured);
    if (isDenied || (known !== null && !maySee(who, known.wanted))) {
      const message = `Cannot show the files of load balancer ${JSON.stringify(name)}: this requires the role viewer for all of its clusters`;
      throw new ClusterduckError("PERMISSION_DENIED", message);
    }
    requireBalancer(replica.state, name);
    if (known === null) return { name, comparison: "none" };
    const text = displayText(known.wanted.files);
    const from = request.from || known.previous;
    const { generation } = known.wanted;
    const response = { name, generation, from, text: text.split("\n").map(maskLine).join("\n") };
    if (from === "") return { ...response, comparison: "none" };
    const older = [known.wanted, ...known.others].find((each) => each.generation === from);
    if (older === undefined || !maySee(who, older)) return { ...response, comparison: "unknown" };
    const patch = await diffInSteps(displayText(older.files), text);
    if (patch === undefined) return { ...response, comparison: "tooLarge" };
    // Masking follows the comparison, so that a changed secret shows as a changed line.
    const hunks = patch.hunks.map(({ oldStart, newStart, lines }) => ({
      oldStart,
      newStart,
      lines: lines
        .filter((line) => !line.startsWith("\\"))
        .map((line) => line.charAt(0) + maskLine(line.slice(1))),
    }));
    return { ...response, comparison: "compared", hunks };
  };
}

/** A load balancer's files reveal every cluster that it serves. */
function maySee({ clusters }: Grant, files: Pick<RenderedGeneration, "clusters">): boolean {
  return clusters === null || files.clusters.every((cluster) => clusters.includes(cluster));
}

/** With a callback, the library yields to the event loop after each changed line. Undefined if too many differ. */
async function diffInSteps(before: string, after: string): Promise<StructuredPatch | undefined> {
  const { structuredPatch } = await import("diff");
  const options = { context: CONTEXT_LINES, maxEditLength: CHANGED_LINES_MAX };
  return new Promise((callback) => structuredPatch("", "", before, after, "", "", { ...options, callback }));
}
