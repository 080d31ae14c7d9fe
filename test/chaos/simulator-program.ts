/** A child process of `npm run chaos`. It responds to a task with a run, a judgement or an error message. */
import { simulate } from "../simulation/failover/chaos-lab.js";
import { judge } from "./judge/judge.js";
import type { Task } from "./simulators.js";

// Refused connections create thousands of errors, and their stacks are expensive.
Error.stackTraceLimit = 0;

process.on("disconnect", () => process.exit());
process.on("message", (task: Task) => {
  const work = async (): Promise<object> => ("seed" in task ? simulate(task) : judge(...task));
  work().then(
    (result) => process.send?.(result),
    (thrown: unknown) => process.send?.(String(thrown)),
  );
});
