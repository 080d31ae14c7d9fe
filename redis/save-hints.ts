/** The part of a hint that says how to save a change to a running server. Without it, the next restart undoes the change. */

const LEAD = "To keep the change after a restart,";

/** Follows the setting in a hint. Only for settings that CONFIG SET accepts. */
export const SET_AND_SAVE = "(CONFIG SET, then CONFIG REWRITE)";

/** For users and passwords. With an aclfile, CONFIG REWRITE succeeds but saves no user. Without one, ACL SAVE fails. */
export const SAVE_ACL = saveAclWith("CONFIG REWRITE");

/** A Sentinel has no CONFIG command. */
export const SAVE_SENTINEL_ACL = saveAclWith("SENTINEL FLUSHCONFIG");

/** `SAVE_ACL` for a server whose files are known. A path is empty if there is no such file, and undefined if unknown. */
export function saveAclIn(files: Readonly<Record<"aclFile" | "configFile", string | undefined>>): string {
  if (files.aclFile === undefined) return SAVE_ACL;
  if (files.aclFile !== "") return `${LEAD} run \`ACL SAVE\``;
  return files.configFile === ""
    ? `${LEAD} also make it in the options that Redis starts with`
    : `${LEAD} run \`CONFIG REWRITE\``;
}

function saveAclWith(command: string): string {
  return `${LEAD} run \`${command}\`, or \`ACL SAVE\` if the server has an aclfile`;
}
