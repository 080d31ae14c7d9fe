import assert from "node:assert/strict";

/**
 * Asserts that the seeds did enough work, because a simulation in which nothing happens breaks no rule.
 * @returns The totals, as a line for the test report.
 */
export function assertTotals<Name extends string>(
  reports: readonly Readonly<Record<NoInfer<Name>, number>>[],
  minimumPerSeed: Readonly<Record<Name, number>>,
): string {
  assert.ok(reports.length > 0, "no seed ran");
  const totals: Record<string, number> = { seeds: reports.length };
  for (const name of Object.keys(minimumPerSeed) as Name[]) {
    const total = reports.reduce((sum, report) => sum + report[name], 0);
    const minimum = Math.floor(minimumPerSeed[name] * reports.length);
    assert.ok(total >= minimum, `${name}: ${total} in all seeds, expected at least ${minimum}`);
    totals[name] = total;
  }
  return JSON.stringify(totals);
}
