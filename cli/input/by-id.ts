import { ClusterduckError } from "../../common/errors.js";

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
