/** A server that an agent must run for a cluster's pool. */
export type PoolOrder = {
  /** The server's ID. Never reused. */
  readonly id: string;
  readonly cluster: string;
  /** A key of `commands` in the agent's own configuration. */
  readonly command: string;
  readonly isSpare: boolean;
  /** Another server has replaced it. It keeps running, but is not restarted. */
  readonly isReplaced: boolean;
};

/** An agent's report on one pool server. */
export type PoolServerReport = {
  /** The server's address. Empty until it responds. */
  readonly addr: string;
  /** Why the server is not running. Empty if it is running or starting. */
  readonly error: string;
};

/** All pool servers that one agent must run, as of a log index. */
export type PoolOrders = {
  readonly index: number;
  readonly servers: readonly PoolOrder[];
};
