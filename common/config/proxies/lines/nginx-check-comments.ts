/*
 * Open source nginx has no active health checks, so its applier runs them. They are comments in the upstream: the file
 * then holds all that a restarted agent needs without a coordinator, and an older agent ignores them.
 * These texts are parsed back from files on disk, so they must not change. A node's comment cannot contain their tabs.
 */

/** Followed by JSON: the check of the servers below it. */
export const CHECK_COMMENT = "#\tcheck from this host: ";
/** Followed by a server's address, and its own check port or `none`. */
export const CHECK_PORT_COMMENT = "#\tcheck port of ";
/** Ends the line that repeats a server as a backup. */
export const LAST_RESORT_COMMENT = " #\tlast resort";
