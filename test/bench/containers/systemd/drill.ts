import type { Goal } from "../kubernetes/drill.js";
import type { Traffic } from "../kubernetes/traffic.js";
import type { Installation } from "./installation.js";

type Scene = {
  readonly installation: Installation;
  readonly traffic: Traffic;
  readonly primary: string;
  /** The replica whose HAProxy the client does not use. */
  readonly replica: string;
};

/** Runs while clients write. `run` throws if the result is wrong, and may return a figure for the report. */
export type SystemdDrill = {
  readonly name: string;
  readonly title: string;
  readonly goal: Goal;
  /** The installation is not healthy afterwards. */
  readonly isFinal?: true;
  run(scene: Scene): Promise<string | void>;
};
