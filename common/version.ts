import manifest from "../package.json" with { type: "json" };

/** Defined by the build (scripts/commit.mjs). Undefined when the sources run directly. */
declare const BUILD_COMMIT: string | undefined;

export const VERSION: string = manifest.version;

/** The commit that the programs were built from: 12 hex digits, plus "-dirty" with uncommitted changes, or "unknown". */
export const COMMIT: string = typeof BUILD_COMMIT === "string" ? BUILD_COMMIT : "unknown";

/** The output of the `version` commands. `--version` prints only `VERSION`, for scripts. */
export const VERSION_LINE = `${VERSION} (commit ${COMMIT})\n`;
