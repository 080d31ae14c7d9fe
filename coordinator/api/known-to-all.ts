import type { ActionConfig, ProxyTargetConfig, ReplicatedConfig } from "../../common/config/model.js";
import { usesRelaySettings } from "../../common/config/schema/mail.js";
import { ClusterduckError } from "../../common/errors.js";
import { ELECTION_PATIENCE_MS } from "../members/with-leader.js";
import { allows, membersWithout } from "../state/features.js";
import type { Feature } from "../state/features.js";
import { listed } from "../state/state.js";
import type { ControlContext } from "./context.js";

const LOOK_AGAIN_MS = 50;

/** An older coordinator would record as failed what it does not know. @throws as `knownToAll`. */
export async function actionsKnownToAll(
  context: Pick<ControlContext, "replica" | "clock">,
  { clusters, notifications, balancers }: ReplicatedConfig,
): Promise<void> {
  if (Object.values(clusters).some(({ pool }) => pool?.startTimeoutMs !== undefined))
    await knownToAll(context, "processTimeouts", "pool.start_timeout");
  if (Object.values(balancers).some(({ target }) => target !== null && hasNewTimeout(target)))
    await knownToAll(
      context,
      "processTimeouts",
      "validate_timeout, health_timeout, or reload.timeout without a command",
    );
  if (notifications !== undefined || Object.values(clusters).some((each) => each.notifications !== undefined))
    await knownToAll(context, "sharedNotifications", "the notifications key");
  const triggers = Object.values(clusters).flatMap((cluster) => cluster.triggers);
  const receivers = [...Object.values(notifications ?? {}), ...triggers.flatMap(({ actions }) => actions)];
  if (receivers.some((each) => each.type === "notify" && each.via === "mail" && usesRelaySettings(each)))
    await knownToAll(
      context,
      "mailRelays",
      "tls, helo, allow_insecure_auth or local users in a mail receiver",
    );
  if (receivers.some(hasRequestOptions))
    await knownToAll(context, "receiverHeaders", "headers, headers_file or tls in a receiver");
  const checks = Object.values(clusters).flatMap((cluster) => cluster.checks);
  if (
    checks.some(
      ({ type, options }) => ["basic", "info", "grpc"].includes(type) && "certificate_expiry_days" in options,
    )
  )
    await knownToAll(context, "nodeCertificates", "certificate_expiry_days in a Redis or gRPC check");
  const types = new Set<string>(triggers.flatMap(({ actions }) => actions.map(({ type }) => type)));
  if (triggers.some(({ runOn }) => runOn !== undefined)) types.add("run_on");
  types.delete("shell");
  if (types.size > 0) await knownToAll(context, "triggerActions", `triggers with ${[...types].join(", ")}`);
}

function hasNewTimeout({ validateTimeoutMs, healthTimeoutMs, reload }: ProxyTargetConfig): boolean {
  const reloadMs = reload.kind === "master" || reload.kind === "pidFile" ? reload.timeoutMs : undefined;
  return (validateTimeoutMs ?? healthTimeoutMs ?? reloadMs) !== undefined;
}

function hasRequestOptions(action: ActionConfig): boolean {
  if (action.type !== "notify" || (action.via !== "url" && action.via !== "alertmanager")) return false;
  return (action.headers ?? action.headers_file ?? action.tls) !== undefined;
}

/**
 * Waits until something may stand in the log: coordinators that start together are still telling what they know.
 * @param what For whoever reads the refusal, such as "access tokens".
 * @throws ClusterduckError VERSION_UNSUPPORTED that names older coordinators; UNREACHABLE when one has told nothing in time.
 */
export async function knownToAll(
  { replica, clock }: Pick<ControlContext, "replica" | "clock">,
  feature: Feature,
  what: string,
): Promise<void> {
  const deadlineMs = clock.monotonicMs() + ELECTION_PATIENCE_MS;
  while (!allows(replica.state, feature)) {
    const older = membersWithout(replica.state, feature);
    if (older.length > 0)
      throw new ClusterduckError(
        "VERSION_UNSUPPORTED",
        `Cannot use ${what} until all coordinators are upgraded: ${listed(older)} ${older.length === 1 ? "runs" : "run"} an older version`,
        { hint: "Upgrade all coordinators; duckctl coordinators list shows their versions" },
      );
    if (clock.monotonicMs() >= deadlineMs)
      throw new ClusterduckError(
        "UNREACHABLE",
        `Cannot use ${what} yet: not all coordinators have reported their feature level`,
        { hint: "Try again when duckctl coordinators list shows that all coordinators are responding" },
      );
    await clock.sleep(LOOK_AGAIN_MS);
  }
}
