import * as z from "zod";
import { opaqueOptions, name } from "../schema/values.js";

/** Options of the check `module`, which runs an extension that the host has defined. */
export const moduleOptions = z.strictObject({
  /**
   * A name from `extensions` in the configuration of the process that runs the check. The path is defined only there,
   * so that input from the network cannot choose what a host loads.
   */
  module: name.describe("The entry of `agent.extensions` to run. Each host defines the path itself"),
  options: opaqueOptions,
  roles: z.boolean().optional().describe("The module returns the node's role"),
});
