/** A mail server's final answer for one recipient. Later attempts of the same run skip this recipient. */
export type RecipientResult = {
  /** Identifies the mail. If a waiting run gets a newer event, that is a new mail for every recipient. */
  readonly mail: string;
  readonly address: string;
  /** The server's permanent (5xx) reply, or null if it accepted the mail. */
  readonly refusal: string | null;
};
