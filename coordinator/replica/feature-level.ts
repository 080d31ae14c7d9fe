import type { FileConfig } from "../../common/config/model.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { explicitDefaultsOf } from "../state/migrations/explicit-defaults.js";
import type { ExplicitDefaults } from "../state/migrations/explicit-defaults.js";
import { SINCE, commonLevel } from "../state/features.js";
import type { Replica } from "./replica.js";

export type RaiseOptions = {
  readonly replica: Replica;
  readonly version: string;
  readonly parseConfig: (yaml: string) => Promise<FileConfig>;
  readonly logger: Logger;
};

/** Raises the feature level to the highest one that all members support. Call it on the leader. */
export async function raiseFeatureLevel(options: RaiseOptions): Promise<void> {
  const { replica, version, logger } = options;
  const { members, featureLevel } = replica.state;
  const level = commonLevel(members);
  if (level <= featureLevel.level) return;
  const changesDefaults = featureLevel.level < SINCE.proxyChecks && level >= SINCE.proxyChecks;
  const explicit = changesDefaults ? await findExplicitDefaults(options) : undefined;
  await replica.propose(
    { type: "raiseFeatureLevel", level, version, ...(explicit && { explicit }) },
    "leader",
  );
  const [before, after] = [featureLevel.level, replica.state.featureLevel.level];
  if (after <= before) return;
  logger.info("tier.feature_level", {
    message: `Feature level raised from ${before} to ${after}. Coordinators that support only an older level cannot rejoin`,
    feature_level: after,
    before,
    // Logged as `level_`, because `level` is the severity. Kept for existing log consumers.
    level: after,
  });
}

async function findExplicitDefaults({
  replica,
  parseConfig,
  logger,
}: RaiseOptions): Promise<ExplicitDefaults | undefined> {
  const { revision, yaml } = replica.state.config;
  if (!/\b(check|slow_start)\b/.test(yaml)) return undefined;
  try {
    return explicitDefaultsOf((await parseConfig(yaml)).replicated, revision);
  } catch (thrown) {
    logger.warn("config.not_migrated", {
      message: `Cannot read the stored configuration: ${messageOf(thrown)}. If a load balancer has "check: false" or "slow_start: 30s", apply the configuration again`,
    });
    return undefined;
  }
}
