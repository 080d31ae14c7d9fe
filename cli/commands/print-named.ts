import type { DescMessage, MessageShape } from "@bufbuild/protobuf";

import { printList, printOne } from "../output/print.js";
import type { Listing } from "../output/print.js";
import { ClusterduckError } from "../../common/errors.js";
import type { CliSession } from "../client/session.js";

/** Prints the row with the given name, with all columns. @throws ClusterduckError NOT_FOUND */
export function printNamed<Desc extends DescMessage>(
  { io, format }: CliSession,
  listing: Listing<Desc>,
  rows: readonly MessageShape<Desc>[],
  { kind, name }: { readonly kind: string; readonly name: string },
): void {
  const message = rows.find((row) => listing.name(row) === name);
  if (message === undefined) throw notFound(kind, name, rows.map(listing.name));
  if (format === "table" || format === "wide") printList({ io, format: "wide" }, listing, [message]);
  else printOne({ io, format }, listing.schema, message, name, () => "");
}

/** A NOT_FOUND error that lists the existing names, if any are given. */
export function notFound(kind: string, name: string, known: readonly string[]): ClusterduckError {
  const available =
    known.length === 0 ? "" : `: the ${kind}s are ${known.map((each) => JSON.stringify(each)).join(", ")}`;
  return new ClusterduckError("NOT_FOUND", `No ${kind} ${JSON.stringify(name)}${available}`, {
    hint: `duckctl ${kind}s list`,
  });
}

/** Finds the item with `id`, or the newest one if `id` is undefined. @throws ClusterduckError NOT_FOUND */
export function byId<Item extends { readonly id: string }>(
  newestFirst: readonly Item[],
  id: string | undefined,
  { kind, none }: { readonly kind: string; readonly none: string },
): Item {
  const found = id === undefined ? newestFirst[0] : newestFirst.find((each) => each.id === id);
  if (found !== undefined) return found;
  const message =
    id === undefined ? none : `No ${kind} ${id}: the ID is wrong, or the record is no longer retained`;
  throw new ClusterduckError("NOT_FOUND", message, { hint: `duckctl ${kind}s list` });
}
