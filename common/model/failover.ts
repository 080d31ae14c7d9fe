/**
 * Who is recorded as having asked for a primary where nobody had chosen one before. That is no failover: nobody has
 * waited for it, and the next one need not wait.
 */
export const FIRST_CHOICE = "first choice";

/** The `by` of a record made when the live topology was taken over, after a restore or a manual change. */
export const ADOPTED = "adopted";
