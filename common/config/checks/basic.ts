import * as z from "zod";
import { redisConnectionShape, regexText } from "./common-options.js";
import { refuseValue } from "../schema/issues.js";

const argument = z.union([z.string(), z.number(), z.boolean()]).transform(String);

/** Commands that would change the state of the check's persistent connection, with advice for each. */
const REFUSED_COMMANDS: Readonly<Record<string, string>> = {
  AUTH: "use username and password",
  HELLO: "use username and password",
  SELECT: "use database",
  SUBSCRIBE: "use PUBLISH",
  PSUBSCRIBE: "use PUBLISH",
  SSUBSCRIBE: "use SPUBLISH",
  MONITOR: "use PING",
  QUIT: "remove it",
  RESET: "remove it",
  SYNC: "use type: info",
  PSYNC: "use type: info",
};

const commandLine = z
  .union([
    z.array(argument).min(1, "is empty: list the command name and its arguments"),
    z
      .string()
      .regex(
        /^[^\s"']+( +[^\s"']+)*$/,
        "contains quotes or extra whitespace: write the command as a list, such as [SET, key, value]",
      )
      .transform((text) => text.split(/ +/)),
  ])
  .superRefine(([name = ""], context) => {
    const advice = REFUSED_COMMANDS[name.toUpperCase()];
    if (advice !== undefined)
      refuseValue(context, `${name} would disrupt the health check's connection: ${advice}`);
  });

/** The reply types that a check can expect. `string` includes status replies; `nil` is a missing value. */
export const replyType = z.enum(["string", "integer", "array", "nil"]);
export type ReplyType = z.infer<typeof replyType>;

const expectation = z.union([
  z.string(),
  z.number().transform(String),
  z.strictObject({ equals: argument.describe("The exact reply") }),
  z.strictObject({ regex: regexText.describe("RE2 pattern that the reply must match") }),
  z.strictObject({ type: replyType.describe("Type of the reply. `nil` is a missing value") }),
]);

/** Options of the Redis check `basic`, which runs commands in order. All must succeed. */
export const basicOptions = z.strictObject({
  ...redisConnectionShape,
  commands: z
    .array(
      z.union([
        commandLine,
        z.strictObject({
          command: commandLine.describe("The command and its arguments"),
          expect: expectation
            .optional()
            .describe("The exact reply, or one condition. Default: anything but an error"),
        }),
      ]),
    )
    .min(1, "is empty: list at least one command, such as [PING]")
    .max(64)
    .default(() => [["PING"]])
    .describe("Up to 64 commands, each a list of arguments, a string or a mapping. All must succeed"),
});
export type BasicOptions = z.infer<typeof basicOptions>;
export type BasicExpectation = z.infer<typeof expectation>;
