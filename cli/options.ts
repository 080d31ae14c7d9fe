import { InvalidArgumentError, Option } from "commander";

import { parseDuration } from "../common/duration.js";
import { messageOf } from "../common/errors.js";

/** The embedded form and a coordinator beside us listen here. */
export const DEFAULT_SERVER = "127.0.0.1:7400";

/** An option that takes a duration and gives milliseconds. */
export function durationOption(flags: string, description: string): Option {
  return new Option(flags, description).argParser((text: string) => {
    try {
      return parseDuration(text);
    } catch (thrown) {
      throw new InvalidArgumentError(messageOf(thrown));
    }
  });
}

/** An option that takes a whole number from `min` on. */
export function countOption(flags: string, description: string, min: number): Option {
  return new Option(flags, description).argParser((text: string) => {
    const value = Number(text);
    if (/^\d{1,15}$/.test(text) && value >= min) return value;
    throw new InvalidArgumentError(`expected a whole number of at least ${min}`);
  });
}
