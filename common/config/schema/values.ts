import * as z from "zod";
import { DAY_MS, formatDuration, LONGEST_DURATION_MS, parseDuration } from "../../text/duration.js";
import type { DurationLimits } from "../../text/duration.js";
import { canonicalAddress, nodeAddress } from "../../model/address.js";
import { formats, hints } from "./hints.js";
import { refuseValue, tryParse } from "./issues.js";

/* Schemas of single values that several sections share. */

export type ListenConfig = {
  readonly host: string;
  readonly port: number;
  /** Unix group that, besides the owner, may open the local control socket for this port. */
  readonly controlGroup?: string;
};

/** A secret, inline or as the absolute path of a file that contains it. */
export type SecretConfig = { readonly text: string } | { readonly file: string };

/** Both ends are inclusive. */
export type PortRange = { readonly first: number; readonly last: number };

/** A number of milliseconds or a text such as `1m30s`. Produces milliseconds. */
export function duration(limits: Partial<DurationLimits> = {}) {
  const bounds: DurationLimits = { minMs: limits.minMs ?? 0, maxMs: limits.maxMs ?? LONGEST_DURATION_MS };
  return z
    .union([z.string(), z.number()], "expected a duration such as 500ms, 10s or 1m30s")
    .register(z.globalRegistry, { title: durationTitle(bounds) })
    .register(hints, { hint: "duration" })
    .transform((value, context) => tryParse(context, () => parseDuration(value, bounds)))
    .register(formats, { format: formatDuration });
}

/** Names only the limits that a sensible value can exceed. */
function durationTitle({ minMs, maxMs }: DurationLimits): string {
  if (maxMs < DAY_MS) return `duration ${formatDuration(minMs)} to ${formatDuration(maxMs)}`;
  return minMs > 1 ? `duration from ${formatDuration(minMs)}` : "duration";
}

/** Limits of durations that become timers. More than a day is probably a mistake in the unit. */
export const TIMER: DurationLimits = { minMs: 1, maxMs: DAY_MS };

export const timer = duration(TIMER);
/** Like `timer`, but it may be zero. */
export const delay = duration({ maxMs: TIMER.maxMs });

/** A duration with a default, which is formatted as in YAML so that the JSON Schema shows it. */
export function durationOr(defaultMs: number, limits?: Partial<DurationLimits>) {
  return duration(limits).prefault(formatDuration(defaultMs));
}

/** `host:port`, `[v6]:port`, `tcp://…`, `unix:/path` or `/path`. Produces the canonical text. */
export const address = z
  .string()
  .register(z.globalRegistry, { title: "address" })
  .transform((text, context) => tryParse(context, () => canonicalAddress(text)));

/** A node's address, which other hosts must be able to connect to. */
export const nodeAddr = z
  .string()
  .register(z.globalRegistry, { title: "address" })
  .transform((text, context) => tryParse(context, () => nodeAddress(text)));

const CONTROL = /[\u0000-\u001f\u007f-\u009f\u2028\u2029]/;

/** Text that ends up inside a line of another program's configuration, or in a terminal. */
export const line = z
  .string()
  .max(4096)
  .refine((text) => !CONTROL.test(text), "must not contain a line break or another control character");

export const webUrl = line.refine(
  (text) => /^https?:\/\/[^\s]+$/.test(text) && URL.canParse(text) && new URL(text).hostname !== "",
  "is not a valid URL: use https://HOST/PATH",
);

/** A file system path. A relative path is resolved against the configuration file's directory. */
export const path = line
  .min(1)
  .register(hints, { hint: "path" })
  .register(z.globalRegistry, { title: "path" });

/** A user-chosen name, such as that of a check, trigger, load balancer or command. */
export const name = z
  .string()
  .regex(
    /^[A-Za-z0-9_][A-Za-z0-9_.:-]{0,99}$/,
    "is not a valid name: use up to 100 letters, digits, _ . : and -, starting with a letter, digit or _",
  )
  .refine((text) => !(text in Object.prototype), "is a reserved name: use another name");

/** `0.34` or `34%`. Produces a number from 0 to 1. */
export const fraction = z
  .union([z.string(), z.number()], "expected a fraction such as 0.34 or 34%")
  .register(z.globalRegistry, { title: "fraction" })
  .transform((value, context) => {
    const match = /^(\d+(?:\.\d+)?) ?(%?)$/.exec(String(value).trim());
    const number = match === null ? Number.NaN : Number(match[1]) / (match[2] === "%" ? 100 : 1);
    if (number >= 0 && number <= 1) return number;
    return refuseValue(context, "must be a fraction from 0 to 1, or from 0% to 100%");
  });

/** A single item or a list. Produces a list. */
export function oneOrMore<Item extends z.ZodType>(item: Item, options?: { readonly error: string }) {
  return z
    .union([item, z.array(item)], options)
    .transform((value) => (Array.isArray(value) ? value : [value]) as z.output<Item>[]);
}

/** Like `oneOrMore`, but refuses an empty list with this advice. */
export function nonEmptyList<Item extends z.ZodType>(item: Item, advice: string) {
  return oneOrMore(item).refine((list) => list.length > 0, `is empty: ${advice}`);
}

/** Text, which may have several lines, or a list of texts. Produces the non-empty lines. */
export const lines = oneOrMore(z.string()).transform((texts, context) => {
  const split = texts.flatMap((text) => text.split(/\r?\n/)).map((text) => text.trimEnd());
  if (split.some((text) => CONTROL.test(text.replaceAll("\t", " "))))
    return refuseValue(context, "must not contain control characters");
  return split.filter((text) => text !== "");
});

/** A value of an environment variable or a label: YAML's numbers and booleans become text. */
export const scalarText = z
  .union([z.string(), z.number(), z.boolean(), z.null()], "expected text, a number, true or false")
  .transform((value) => (value === null ? "" : String(value)));

/** A single value, or a mapping of user-chosen names to values. */
export function oneOrNamed<Value extends z.ZodType>(value: Value) {
  const named = z.record(name, value).refine((values) => Object.keys(values).length > 0, {
    message: "is empty: add at least one named entry",
  });
  return z.union([value, named]);
}

/** Agent labels, or a selector for them. */
export const labels = z.record(name, scalarText);

/** Linux cannot start a program if one environment variable, including its name, has 128 KiB or more. */
export const MAX_VARIABLE_BYTES = 120 * 1024;

export const environment = z.record(
  z
    .string()
    .regex(/^[A-Za-z_][A-Za-z0-9_]*$/, "is not a valid environment variable name: use letters, digits and _"),
  scalarText
    .refine((text) => !text.includes("\0"), "must not contain a NUL character")
    .refine((text) => Buffer.byteLength(text) <= MAX_VARIABLE_BYTES, {
      message: `is longer than ${MAX_VARIABLE_BYTES} bytes: put the value in a file and pass its path instead`,
    }),
);

export const opaqueOptions = z
  .record(z.string().max(200), z.json())
  .default({})
  .describe("Options passed to the module, which validates them");

export const userOrUid = z
  .union([z.string(), z.number()], "expected a user name or UID")
  .register(z.globalRegistry, { title: "name or UID" })
  .transform(String)
  .refine((text) => /^([a-z_][a-z0-9_.-]{0,31}\$?|\d{1,10})$/i.test(text), "is not a valid user name or UID");

/** A port, or host and port. Port 0 picks a free port. cross-checks.ts enforces the loopback rule. */
export const listen = z
  .union([z.string(), z.number()], "expected a port, or host:port")
  .register(z.globalRegistry, { title: "listen" })
  .transform(toListen);

/** Like `listen`, but also reports whether the address starts with `tls://`. */
export const secureListen = listen.in.transform((value, context) => ({
  ...toListen(value, context),
  isTls: String(value).trim().startsWith("tls://"),
}));

const LISTEN = /^(?:(?:tls|tcp|https?):\/\/)?(?:(?:\[([^\]]+)\]|([A-Za-z0-9_.-]+)?):)?(\d{1,5})\/?$/;

function toListen(value: string | number, context: z.RefinementCtx): ListenConfig {
  const match = LISTEN.exec(String(value).trim());
  const port = Number(match?.[3]);
  if (match === null || port > 65_535) {
    return refuseValue(context, "is not a valid listen address: use a port up to 65535, or 127.0.0.1:PORT");
  }
  return { host: match[1] ?? match[2] ?? "127.0.0.1", port };
}

/** `7000-7099`, or one port. */
export const portRange = z
  .union([z.string(), z.number()], "expected a port range such as 7000-7099")
  .register(z.globalRegistry, { title: "port range" })
  .transform((value, context): PortRange => {
    const match = /^(\d{1,5})(?: ?- ?(\d{1,5}))?$/.exec(String(value).trim());
    const first = Number(match?.[1]);
    const last = Number(match?.[2] ?? match?.[1]);
    if (first >= 1 && first <= last && last <= 65_535) return { first, last };
    return refuseValue(
      context,
      "is not a valid port range: use FIRST-LAST, such as 7000-7099, with ports up to 65535",
    );
  });
