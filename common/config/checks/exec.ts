import * as z from "zod";

/** Options of the check `exec`, which runs a command that the host has defined. */
export const execOptions = z.strictObject({
  /**
   * A name from `exec_checks` in the configuration of the process that runs the check. The command line is defined only
   * there, so that input from the network cannot choose what a host executes.
   */
  command: z
    .string({
      error: ({ input }) =>
        Array.isArray(input)
          ? "must be the name of an entry in exec_checks: define the command line there"
          : undefined,
    })
    .regex(
      /^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$/,
      "must be the name of an entry in exec_checks: use letters, digits, _ . and -",
    )
    .describe("The entry of `agent.exec_checks` to run. Each host defines the command line itself"),
  roles: z
    .boolean()
    .optional()
    .describe("The program prints the node's role, as `role=primary` or `role=replica`"),
});
