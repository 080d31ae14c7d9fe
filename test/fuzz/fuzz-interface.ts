import type { Chance } from "./chance.js";
import type { FuzzTarget } from "./target.js";

/** One interface through which the programs receive external input. */
export type FuzzInterface = {
  readonly name: string;
  /** Runs one short exchange, determined by `chance`. @throws Error if a response is not acceptable. */
  readonly converse: (chance: Chance) => Promise<void>;
  readonly close: () => void;
};

export type OpenInterface = (target: FuzzTarget) => Promise<FuzzInterface>;
