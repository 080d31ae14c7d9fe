/** The commands of the production page. `npm run drills -- systemd` runs them. */
import { readFileSync } from "node:fs";

import { hostSteps } from "./host-steps.js";

export const PRODUCTION_PAGE = readFileSync(
  new URL("../../../docs/redis/production.md", import.meta.url),
  "utf8",
);

export const productionSteps = () => hostSteps(PRODUCTION_PAGE);
