/** Bundles the commands that call a coordinator into one chunk, which loads faster than a dozen small files. */
export * from "./access/access.js";
export * from "./agents.js";
export * from "./nodes/checks.js";
export * from "./coordinators.js";
export * from "./history/events.js";
export * from "./redis/failovers.js";
export * from "./history/incidents.js";
export * from "./nodes/explain.js";
export * from "./balancers/balancers.js";
export * from "./nodes/clusters.js";
export * from "./nodes/nodes.js";
export * from "./restarts.js";
export * from "./legacy-commands.js";
export * from "./status.js";
export * from "./access/tokens.js";
export * from "./triggers.js";
export * from "./history/uptime.js";
