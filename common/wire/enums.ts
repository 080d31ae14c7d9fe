import type { DescEnum } from "@bufbuild/protobuf";

/** An enum value's camelCase name without its prefix: NODE_STATE_HEALTHY is "healthy". Unknown values give the number. */
export function enumWord({ value: values }: DescEnum, value: number): string {
  const name = values[value]?.localName ?? String(value);
  return name.toLowerCase().replaceAll(/_([a-z0-9])/g, (_, letter: string) => letter.toUpperCase());
}
