/** Converts validated status rules, such as `200`, `200-299` or `2xx`, to inclusive ranges. */
export function statusRangesOf(rules: readonly (string | number)[]): readonly (readonly [number, number])[] {
  return rules.map((rule) => {
    const text = String(rule);
    if (text.endsWith("xx")) return [Number(text[0]) * 100, Number(text[0]) * 100 + 99];
    return [Number(text.slice(0, 3)), Number(text.slice(4) || text)];
  });
}
