import { COMMAND_PARTS } from "./commands.js";
import { KEY_TABLES } from "./config-keys.js";
import { eventTypes } from "./events.js";
import { metricList } from "./metrics.js";
import { routeList } from "./routes.js";

/** Returns the Markdown of one generated part. */
export type Generator = () => string;

/** The generated parts of the pages in docs/reference/, by the name in their `<!-- generated: NAME -->` line. */
export const GENERATORS: Readonly<Record<string, Generator>> = {
  ...KEY_TABLES,
  ...COMMAND_PARTS,
  "event types": eventTypes,
  metrics: metricList,
  routes: routeList,
};
