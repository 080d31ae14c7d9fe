/*
 * Comments are part of the generation. Changing one reloads every proxy, and coordinators that render different
 * comments report each other's proxies as out of sync. A new wording therefore waits for a feature level.
 */

export const TUNNEL_COMMENT = "# WebSocket connections may be idle for up to an hour.";
export const NO_RETRY_COMMENT = "# Requests such as PUT and DELETE are not retried on another server.";

/** The text as coordinators below the feature level `rewordedComments` render it. */
export function withLegacyComments(text: string): string {
  return text
    .replaceAll(TUNNEL_COMMENT, "# A WebSocket may be silent for long.")
    .replaceAll(NO_RETRY_COMMENT, "# What changes something is never sent twice.");
}
