/** What a program costs while it is fuzzed, as `watch.mjs` inside of it tells. */
import { createConnection } from "node:net";
import { text } from "node:stream/consumers";

export type Usage = {
  /** Processor time of the longest turn of its event loop since it was asked last, milliseconds. */
  readonly longestTurnMs: number;
  /** What ran in that turn, in words. */
  readonly stacks: readonly string[];
  /** After a collection. */
  readonly heldBytes: number;
  readonly rssBytes: number;
};

/** Environment of a program that is watched. @param folder where it listens */
export function watchedEnvironment(folder: string): Readonly<Record<string, string | undefined>> {
  const script = new URL("watch.mjs", import.meta.url).href;
  const { NODE_OPTIONS = "", ...environment } = process.env;
  return { ...environment, DUCK_FUZZ_WATCH: folder, NODE_OPTIONS: `${NODE_OPTIONS} --import ${script}` };
}

export async function usageOf(pid: number, folder: string): Promise<Usage> {
  return JSON.parse(await text(createConnection(`${folder}/${pid}`))) as Usage;
}
