import type { ReplicatedConfig } from "../../../../common/config/model.js";
import {
  assertModulesAccept,
  moduleUseKey,
  moduleUsesIn,
} from "../../../../common/extension/validate-uses.js";
import type { ControlContext } from "../../context.js";
import { requireFeature } from "../../rpc/propose.js";

/**
 * Lets the extension modules on this host validate their options in a new configuration. Unchanged uses are skipped, so
 * they never block an unrelated change.
 * @throws ClusterduckError CONFIG_INVALID with the modules' messages, or the errors of `requireFeature`.
 */
export async function validateModules(
  context: Pick<ControlContext, "replica" | "clock" | "extensions">,
  config: ReplicatedConfig,
): Promise<void> {
  const uses = moduleUsesIn(config, context.extensions);
  if (uses.length === 0) return;
  await requireFeature(context, "modules", "custom modules");
  const unchanged = new Set(
    moduleUsesIn(context.replica.state.config.value, context.extensions).map(moduleUseKey),
  );
  await assertModulesAccept(uses.filter((use) => !unchanged.has(moduleUseKey(use))));
}
