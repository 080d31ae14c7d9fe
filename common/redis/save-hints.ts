/** The part of a hint that says how to save a change to a running server. Without it, the next restart undoes the change. */

const LEAD = "To keep the change after a restart,";
const OR_ACL_SAVE = "or `ACL SAVE` if the server has an aclfile";

/** CONFIG REWRITE copies every user and module into the main file. This must precede the command in every hint. */
export const BEFORE_REWRITE =
  "first move any users and modules from include files or start options into the main file, because duplicates keep Redis from starting";

const REWRITE = `${LEAD} ${BEFORE_REWRITE}. Then run \`CONFIG REWRITE\``;

/** Follows a setting that CONFIG SET accepts. Unlike CONFIG REWRITE, an edit is possible and safe on every server. */
export const SET_AND_SAVE = "(with CONFIG SET, then in its configuration file or start options)";

/**
 * For users and passwords, where an edit can mislead: a saved `user default` line overrides `requirepass`. With an
 * aclfile, CONFIG REWRITE succeeds but saves no user. Without one, ACL SAVE fails.
 */
export const SAVE_ACL = `${REWRITE}, ${OR_ACL_SAVE}`;

/** A Sentinel has no CONFIG command. */
export const SAVE_SENTINEL_ACL = `${LEAD} run \`SENTINEL FLUSHCONFIG\`, ${OR_ACL_SAVE}`;

/** `SAVE_ACL` for an inspected server. `aclFile` is empty if there is none, and undefined if that is unknown. */
export function saveAclIn(server: {
  readonly aclFile: string | undefined;
  readonly canRewrite: boolean;
}): string {
  if (server.aclFile) return `${LEAD} run \`ACL SAVE\``;
  if (!server.canRewrite) return `${LEAD} also make it in the file or the option that defines the user`;
  return server.aclFile === undefined ? SAVE_ACL : REWRITE;
}
