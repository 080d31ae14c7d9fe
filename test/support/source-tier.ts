import type { TestContext } from "node:test";
import { atEnd } from "./at-end.js";
import { startTestTier } from "./test-tier.js";

/** Starts a coordinator for tests of node sources, with functions that wait for what `duckctl` shows. */
export async function startSourceTier(t: TestContext, yaml: string) {
  const tier = await startTestTier({ yaml });
  atEnd(t, () => tier.stop());
  /** Waits until cluster `web` has exactly these nodes, each given as `ADDR` or `ADDR STATE`. */
  const nodesAre = (...expected: readonly string[]) =>
    tier.eventually(["nodes", "list", "web", "-o", "json"], ({ out }) => {
      if (out === "") return false;
      const nodes = JSON.parse(out) as readonly { addr: string; state: string }[];
      const isExpected = ({ addr, state }: (typeof nodes)[number]): boolean =>
        expected.includes(addr) || expected.includes(`${addr} ${state}`);
      return nodes.length === expected.length && nodes.every(isExpected);
    });
  const statusHas = (pattern: RegExp) =>
    tier.eventually(["status"], ({ out }) => pattern.test(out.replaceAll(/\s+/g, " ")));
  return { tier, nodesAre, statusHas };
}
