/** The resource usage of a fuzzed program, as reported by the preloaded `watch.mjs`. */
import { createConnection } from "node:net";
import { text } from "node:stream/consumers";

export type ResourceUsage = {
  /** CPU time of the longest event loop turn since the previous query. */
  readonly longestTurnMs: number;
  /** The most frequent stacks of that turn. */
  readonly stacks: readonly string[];
  /** Heap and external memory after garbage collection. */
  readonly heldBytes: number;
  readonly rssBytes: number;
};

/** Environment variables that preload `watch.mjs`, which then listens on a socket in `folder`. */
export function watchedEnvironment(folder: string): Readonly<Record<string, string | undefined>> {
  const script = new URL("watch.mjs", import.meta.url).href;
  const { NODE_OPTIONS = "", ...environment } = process.env;
  return { ...environment, DUCK_FUZZ_WATCH: folder, NODE_OPTIONS: `${NODE_OPTIONS} --import ${script}` };
}

export async function readResourceUsage(pid: number, folder: string): Promise<ResourceUsage> {
  return JSON.parse(await text(createConnection(`${folder}/${pid}`))) as ResourceUsage;
}
