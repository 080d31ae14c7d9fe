/** The arithmetic of comparing error rates. */
import type { RequestTally } from "../../../common/model/requests.js";

/** The smallest error rate, and the smallest difference between two, that deserves an operator's attention. */
export const NOTABLE_ERROR_RATE = 0.15;
const ODDS_RATIO_MIN = 10;
/** Chance reaches this value of the G statistic about once in a million comparisons. */
const G_MIN = 24;

export function errorRate({ requests, failed }: RequestTally): number {
  return requests === 0 ? 0 : failed / requests;
}

export function sumOfTallies(tallies: readonly RequestTally[]): RequestTally {
  return {
    requests: tallies.reduce((sum, { requests }) => sum + requests, 0),
    failed: tallies.reduce((sum, { failed }) => sum + failed, 0),
  };
}

/** Whether the first error rate is much higher: 20% against 2%, or 90% against 40%, but not 60% against 20%. */
export function isFarWorse(tally: RequestTally, other: RequestTally): boolean {
  const [rate, otherRate] = [errorRate(tally), errorRate(other)];
  return (
    rate - otherRate >= NOTABLE_ERROR_RATE &&
    rate * (1 - otherRate) >= ODDS_RATIO_MIN * otherRate * (1 - rate)
  );
}

/**
 * Whether chance cannot explain the difference between two error rates, by the likelihood-ratio test (G-test).
 * @param comparisons The number of nodes that are tested, because among thousands one is always unlucky.
 */
export function differsSignificantly(tally: RequestTally, other: RequestTally, comparisons: number): boolean {
  const gain = logLikelihood(tally) + logLikelihood(other) - logLikelihood(sumOfTallies([tally, other]));
  return 2 * gain >= G_MIN + 2 * Math.log(comparisons);
}

function logLikelihood({ requests, failed }: RequestTally): number {
  const term = (count: number): number => (count === 0 ? 0 : count * Math.log(count / requests));
  return term(failed) + term(requests - failed);
}
