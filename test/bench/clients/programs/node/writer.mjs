/** Writes keys sequentially. Prints `+NUMBER` for each acknowledged write and `-MESSAGE` for each error. */
import { setTimeout as delay } from "node:timers/promises";

const { SENTINELS = "", MASTER = "", PREFIX = "" } = process.env;
export const name = MASTER;
export const sentinels = SENTINELS.split(",").map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});

/** @param {(key: string) => Promise<unknown>} set */
export async function write(set) {
  for (let number = 0; ; number++) {
    try {
      await set(`${PREFIX}${number}`);
      process.stdout.write(`+${number}\n`);
    } catch (thrown) {
      process.stdout.write(`-${String(thrown).split("\n")[0]}\n`);
    }
    await delay(50);
  }
}
