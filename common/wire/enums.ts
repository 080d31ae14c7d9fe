import type { DescEnum } from "@bufbuild/protobuf";
import { ClusterduckError } from "../errors.js";

type EnumDesc = Pick<DescEnum, "typeName" | "values" | "sharedPrefix">;

/**
 * An enum value's camelCase name without its prefix: NODE_STATE_HEALTHY is "healthy". Unknown values give the number.
 */
export function enumWord(desc: EnumDesc, value: number): string {
  const found = desc.values.find((candidate) => candidate.number === value);
  return found === undefined ? String(value) : camelCaseName(desc, found.name);
}

/** The inverse of `enumWord`. @throws ClusterduckError INVALID_ARGUMENT */
export function enumFromWord(desc: EnumDesc, word: string): number {
  const found = desc.values.find((candidate) => camelCaseName(desc, candidate.name) === word);
  if (found !== undefined) return found.number;
  const known = desc.values.filter(({ number }) => number !== 0).map(({ name }) => camelCaseName(desc, name));
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Unknown ${desc.typeName} ${JSON.stringify(word)}: expected ${known.join(", ")}`,
  );
}

function camelCaseName(desc: EnumDesc, name: string): string {
  const prefix = desc.sharedPrefix ?? "";
  const bare = name.toLowerCase().startsWith(prefix) ? name.slice(prefix.length) : name;
  return bare.toLowerCase().replaceAll(/_([a-z0-9])/g, (_, letter: string) => letter.toUpperCase());
}
