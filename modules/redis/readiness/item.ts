/** One line of the failover checklist, and helpers that the checks share. */
import { groupBy } from "../../../common/group-by.js";
import { SET_AND_SAVE, saveAclIn } from "../../../common/redis/save-hints.js";
import type { InspectedServer } from "./inspect.js";

/** Stable names: they appear in JSON output. */
export type CheckName =
  | "connection"
  | "coordinators"
  | "sentinel"
  | "duplicates"
  | "start-fenced"
  | "mode"
  | "version"
  | "settings"
  | "wait-settings"
  | "full-sync"
  | "commands"
  | "config-rewrite"
  | "blocked"
  | "replicas"
  | "confirmed-writes"
  | "fencing"
  | "read-only"
  | "min-replicas"
  | "busy-detection"
  | "replication-auth"
  | "announced-address"
  | "persistence"
  | "backups";

export type ReadinessItem = {
  readonly check: CheckName;
  /** `failed`: a failover would not work or would be unsafe. `warning`: it works, with the stated limit. */
  readonly result: "ok" | "warning" | "failed";
  readonly message: string;
  /** What to do about it; empty for `ok`. */
  readonly hint: string;

  readonly nodes: readonly string[];
  /** Whether `duckctl status` shows it too. False for `advice()`, and for problems that status reports otherwise. */
  readonly isInStatus: boolean;
};

export type CheckFinding = Omit<ReadinessItem, "check" | "nodes">;

/** A warning that only `duckctl failovers check` shows, not `duckctl status`. */
export function advice(message: string, hint: string): CheckFinding {
  return { result: "warning", message, hint, isInStatus: false };
}

export function warning(message: string, hint: string): CheckFinding {
  return { result: "warning", message, hint, isInStatus: true };
}

export function blocker(message: string, hint: string): CheckFinding {
  return { result: "failed", message, hint, isInStatus: true };
}

/** The end of a hint: the command that gives the health check's user these ACL rules, and how to save them. */
export function grant({ user, settings, info, rights }: InspectedServer, rules: string): string {
  // Operators log in as the default user too, so they cannot run what it may not.
  const isUnavailable =
    rights["CONFIG REWRITE"] === "missing" ||
    (rights["CONFIG REWRITE"] === "forbidden" && user === "default");
  const canRewrite = info.get("config_file") !== "" && !isUnavailable;
  return `\`ACL SETUSER ${user} ${rules}\`. ${saveAclIn({ aclFile: settings.aclfile, canRewrite })}`;
}

/** @param setting Its name and value. */
export function setEverywhere(setting: string): string {
  return `Set \`${setting}\` on every node ${SET_AND_SAVE}`;
}

/** Placeholder for the affected nodes in the message of a finding. */
export const AFFECTED = "\0";

/**
 * Runs one check on every node. Nodes with the same finding share an item.
 * @param okMessage Reported if there are nodes and none has a finding.
 */
export function checkEach<Node extends { readonly addr: string }>(
  check: CheckName,
  nodes: readonly Node[],
  okMessage: string,
  find: (node: Node) => CheckFinding | readonly CheckFinding[],
): ReadinessItem[] {
  const found = nodes.flatMap((node) => [find(node)].flat().map((finding) => ({ finding, addr: node.addr })));
  const groups = groupBy(found, ({ finding }) => JSON.stringify(finding));
  if (groups.size === 0) return nodes.length === 0 ? [] : [passed(check, okMessage)];
  return [...groups.values()].map((group) => {
    const [{ finding }] = group;
    const addrs = group.map(({ addr }) => addr);
    const message = finding.message.replace(AFFECTED, () => addrs.join(", "));
    return { ...finding, check, message, nodes: addrs };
  });
}

export function passed(check: CheckName, message: string): ReadinessItem {
  return { check, result: "ok", message, hint: "", nodes: [], isInStatus: false };
}
