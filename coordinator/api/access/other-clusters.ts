import type { ReplicatedConfig } from "../../../common/config/model.js";
import { anyWordPattern } from "../../../common/text/word-pattern.js";

/** Returns a function that masks the names of all clusters except `visible`, with a `/node` that follows one. */
export function otherClustersMask(
  { clusters, balancers }: ReplicatedConfig,
  visible: readonly string[],
): (text: string) => string {
  const ownBalancers = Object.values(balancers).filter((each) =>
    each.clusters.some((name) => visible.includes(name)),
  );
  // These are matched too, so that the cluster "web" is not found in the caller's "web-eu".
  const own = new Set([...visible, ...ownBalancers.map(({ name }) => name)]);
  const names = anyWordPattern([...own, ...Object.keys(clusters)]);
  const pattern = new RegExp(`(${names})(/[^\\s"',]*[^\\s"',.:;])?`, "g");
  const mask = (text: string): string =>
    text.replaceAll(pattern, (_all, name: string, rest: string = "") =>
      own.has(name) ? name + mask(rest) : "(other cluster)",
    );
  return mask;
}
