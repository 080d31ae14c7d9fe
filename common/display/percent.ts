/** Formats an availability: "100%", "99.997%", "97.2%". Rounds down, so that any downtime shows as less than 100%. */
export function formatPercent(percent: number): string {
  const scale = percent >= 99.9 ? 1_000 : 100;
  // The addend undoes binary rounding errors: 99.35 * 100 is 9934.999….
  const floored = Math.floor(percent * scale + 1e-7) / scale;
  return `${percent < 100 ? Math.min(floored, 99.999) : 100}%`;
}
