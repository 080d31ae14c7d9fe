/** Bundles the commands that call a coordinator into one chunk, which loads faster than a dozen small files. */
export * from "./access.js";
export * from "./agents.js";
export * from "./checks.js";
export * from "./coordinators.js";
export * from "./events.js";
export * from "./failovers.js";
export * from "./incidents.js";
export * from "./explain.js";
export * from "./balancers.js";
export * from "./clusters.js";
export * from "./nodes.js";
export * from "./restarts.js";
export * from "./legacy-commands.js";
export * from "./status.js";
export * from "./tokens.js";
export * from "./triggers.js";
export * from "./uptime.js";
