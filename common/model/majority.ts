/** The smallest number that is more than half of `voters`. */
export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/** Counts the voters among coordinators as the API lists them. Only a healthy voter counts towards the quorum. */
export function countVoters(coordinators: readonly { readonly role: string; readonly state: string }[]): {
  readonly voters: number;
  readonly healthy: number;
  readonly quorum: number;
} {
  const voters = coordinators.filter(({ role }) => role !== "learner");
  const healthy = voters.filter(({ state }) => state === "answers").length;
  return { voters: voters.length, healthy, quorum: majorityOf(voters.length) };
}
