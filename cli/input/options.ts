import { InvalidArgumentError, Option } from "commander";
import type { Command } from "commander";

import { ROLES } from "../../common/auth/roles.js";
import type { Role } from "../../common/auth/roles.js";
import { bareNumberAdvice, parseDuration } from "../../common/text/duration.js";
import { messageOf } from "../../common/errors.js";
import { isTlsName } from "../../common/tls/identity.js";

/** The default address of a coordinator on this host, including an embedded one. */
export const DEFAULT_SERVER = "127.0.0.1:7400";

const warnings = new WeakMap<Option, string>();

/** An option whose value is a duration, parsed to milliseconds. */
export function durationOption(flags: string, description: string): Option {
  const option = new Option(flags, description);
  return option.argParser((text: string) => {
    const advice = bareNumberAdvice(text, 1_000);
    if (advice !== null) warnings.set(option, `${option.long} ${text}: ${advice}`);
    try {
      return parseDuration(text);
    } catch (thrown) {
      throw new InvalidArgumentError(messageOf(thrown));
    }
  });
}

/** Warnings about the values given to the options of a command and its parents. */
export function optionWarnings(command: Command | null): readonly string[] {
  if (command === null) return [];
  return [
    ...optionWarnings(command.parent),
    ...command.options.flatMap((option) => warnings.get(option) ?? []),
  ];
}

/** Parses an argument that becomes the name in a certificate. */
export function parseTlsName(text: string): string {
  if (isTlsName(text)) return text;
  throw new InvalidArgumentError("expected up to 128 letters, digits or any of _ . : @ -");
}

/** An option whose value is an integer from `min` to `max`. */
export function countOption(flags: string, description: string, min: number, max = Infinity): Option {
  return new Option(flags, description).argParser((text: string) => {
    const value = Number(text);
    if (/^\d{1,15}$/.test(text) && value >= min && value <= max) return value;
    const range = max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`;
    throw new InvalidArgumentError(`expected a whole number ${range}`);
  });
}

/** The `--role` and `--cluster` flags, which limit what an access token or a certificate may do. */
export type GrantOptions = { readonly role: Role; readonly cluster?: readonly string[] };

export function roleOption(description: string): Option {
  return new Option("--role <role>", description).choices(ROLES.filter((role) => role !== "guest"));
}

export function clusterOption(description: string): Option {
  return new Option("--cluster <name...>", description);
}
