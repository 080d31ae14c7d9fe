import { ClusterduckError } from "../../common/errors.js";

/** Names what there is, where that is known. */
export function notFound(kind: string, name: string, known: readonly string[]): ClusterduckError {
  const there =
    known.length === 0 ? "" : `: the ${kind}s are ${known.map((each) => JSON.stringify(each)).join(", ")}`;
  return new ClusterduckError("NOT_FOUND", `No ${kind} ${JSON.stringify(name)}${there}`, {
    hint: `duckctl ${kind}s list`,
  });
}
