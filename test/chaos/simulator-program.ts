/** A child process of `npm run chaos -- --simulate`. It responds to each schedule with its run, or with an error message. */
import { simulate } from "../simulation/failover/chaos-lab.js";
import type { Schedule } from "./schedule.js";

// Refused connections create thousands of errors, and their stacks are expensive.
Error.stackTraceLimit = 0;

process.on("disconnect", () => process.exit());
process.on("message", (schedule: Schedule) => {
  simulate(schedule).then(
    (run) => process.send?.(run),
    (thrown: unknown) => process.send?.(String(thrown)),
  );
});
