/** The list of scenarios. Each file in scenarios/ adds its own, and failover.test.ts makes a test of each. */

export type ScenarioTitle = { readonly name: string; readonly isQuick: boolean };
/** Rejects if the scenario fails. It may return a line for the test report. */
type Run = () => Promise<string | void>;

export const scenarios: (ScenarioTitle & { readonly run: Run })[] = [];

/** Adds a scenario that runs only with `--all`. */
export function scenario(name: string, run: Run): void {
  scenarios.push({ name, isQuick: false, run });
}

/** Adds a scenario that every `npm test` runs. */
export function quickScenario(name: string, run: Run): void {
  scenarios.push({ name, isQuick: true, run });
}
