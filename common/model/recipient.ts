/** A mail server's final answer for one recipient. Later attempts of the same run skip this recipient. */
export type RecipientResult = {
  /** Identifies the mail. A waiting run can receive newer news, which are a new mail for every recipient. */
  readonly mail: string;
  readonly address: string;
  /** The server's permanent (5xx) reply. Null: the server accepted the mail. */
  readonly refusal: string | null;
};
