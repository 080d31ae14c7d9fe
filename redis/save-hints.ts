/** The part of a hint that says how to save a change to a running server. Without it, the next restart undoes the change. */

const LEAD = "To keep the change after a restart,";

/** CONFIG REWRITE copies every user into the main file, and Redis does not start with a user that is defined twice. */
const ONE_FILE =
  "Before CONFIG REWRITE, move any users from include files or --user into the main file, or Redis cannot start again";

/** Follows the setting in a hint. Only for settings that CONFIG SET accepts. */
export const SET_AND_SAVE = "(CONFIG SET, then CONFIG REWRITE)";

/** For users and passwords. With an aclfile, CONFIG REWRITE succeeds but saves no user. Without one, ACL SAVE fails. */
export const SAVE_ACL = `${saveAclWith("CONFIG REWRITE")}. ${ONE_FILE}`;

/** A Sentinel has no CONFIG command. */
export const SAVE_SENTINEL_ACL = saveAclWith("SENTINEL FLUSHCONFIG");

/** `SAVE_ACL` for a server whose files are known. A path is empty if there is no such file, and undefined if unknown. */
export function saveAclIn(files: Readonly<Record<"aclFile" | "configFile", string | undefined>>): string {
  if (files.aclFile) return `${LEAD} run \`ACL SAVE\``;
  if (files.configFile === "") return `${LEAD} also make it in the options that Redis starts with`;
  return files.aclFile === undefined ? SAVE_ACL : `${LEAD} run \`CONFIG REWRITE\`. ${ONE_FILE}`;
}

function saveAclWith(command: string): string {
  return `${LEAD} run \`${command}\`, or \`ACL SAVE\` if the server has an aclfile`;
}
