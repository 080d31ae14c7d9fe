/** A coordinator's response to an agent that requests a switchover from its local Redis server. */
export type SwitchoverResponse =
  /** The server is not the primary now. `primary` is empty if the leader knows no working primary, or is too old. */
  | { readonly outcome: "done"; readonly primary: string }
  /** The coordinator is not the leader. The agent tries again. */
  | { readonly outcome: "unavailable" }
  | { readonly outcome: "refused"; readonly message: string; readonly hint: string };
