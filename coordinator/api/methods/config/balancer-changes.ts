import type { MessageInitShape } from "@bufbuild/protobuf";

import { SHUTDOWN_TIMEOUT_PATTERN } from "../../../../agent/appliers/shutdown-timeout.js";
import { displayText } from "../../../../common/model/file-texts.js";
import type { BalancerChangeSchema } from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import { predictApplyMethod } from "../../../deliver/apply-method.js";
import { renderBalancer } from "../../../render/render.js";
import type { Rendering } from "../../../render/rendering.js";
import type { StateView } from "../../../state/model.js";

/** Predicts how a change affects each existing load balancer. The wire field `price` is the apply method. */
export function balancerChanges(
  before: StateView,
  after: StateView,
  withText: boolean,
): MessageInitShape<typeof BalancerChangeSchema>[] {
  const { balancers } = before.config.value;
  return Object.values(after.config.value.balancers).flatMap((config) => {
    const { name, type } = config;
    const former = Object.hasOwn(balancers, name) ? balancers[name] : undefined;
    if (former === undefined) return [];
    const [old, next] = [renderBalancer(before, former), renderBalancer(after, config)];
    const texts = withText ? { before: textOf(old), after: textOf(next) } : {};
    if (next.kind === "refused") {
      const isNewFailure = old.kind === "rendered" || old.problems.join() !== next.problems.join();
      return isNewFailure ? [{ name, type, price: "refused", problems: [...next.problems], ...texts }] : [];
    }
    // Envoy needs a different bootstrap file for ADS than for file delivery, so it must be restarted.
    const isReplaced = former.type !== type || (former.deliver === "ads") !== (config.deliver === "ads");
    if (isReplaced) return [{ name, type, price: "replaced", ...texts }];
    if (old.kind === "refused") return [{ name, type, price: "reload", ...texts }];
    // The wire field `patience` is the time that old workers get to finish their connections.
    const [, , patience = ""] = SHUTDOWN_TIMEOUT_PATTERN.exec(textOf(old)) ?? [];
    return old.generation === next.generation
      ? []
      : [{ name, type, price: predictApplyMethod(config, old, next), patience, ...texts }];
  });
}

function textOf(rendering: Rendering): string {
  return rendering.kind === "refused" ? "" : displayText(rendering.files);
}
