import { ClusterduckError } from "../../common/errors.js";

/** A NOT_FOUND error that lists the existing names, if any are given. */
export function notFound(kind: string, name: string, known: readonly string[]): ClusterduckError {
  const available =
    known.length === 0 ? "" : `: the ${kind}s are ${known.map((each) => JSON.stringify(each)).join(", ")}`;
  return new ClusterduckError("NOT_FOUND", `No ${kind} ${JSON.stringify(name)}${available}`, {
    hint: `duckctl ${kind}s list`,
  });
}
