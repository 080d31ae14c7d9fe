/** A record with the same keys, whose values are the results of `transform`. */
export function mapValues<Value, Result>(
  values: Readonly<Record<string, Value>>,
  transform: (value: Value, key: string) => Result,
): Record<string, Result> {
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [key, transform(value, key)]));
}
