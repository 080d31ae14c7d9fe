import * as z from "zod";
import { connectionOptions, fieldText } from "./common-options.js";

/** Options of the check `grpc`: the standard health service, grpc.health.v1.Health/Check. */
export const grpcOptions = z.strictObject({
  service: fieldText.default("").describe("Name of the service to check. Default: the whole server"),
  authority: fieldText
    .min(1)
    .optional()
    .describe("The `:authority` header, for servers that route by name. Default: the node's address"),
  ...connectionOptions,
  metadata: z
    .record(
      z
        .string()
        .regex(/^[0-9a-z_.-]+$/, "is not a valid metadata key: use lowercase letters, digits, _ . and -"),
      fieldText,
    )
    .default({})
    .describe("Sent with every request, such as `authorization`"),
});
export type GrpcOptions = z.infer<typeof grpcOptions>;
