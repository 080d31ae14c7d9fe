import * as z from "zod";
import { formats } from "./hints.js";
import { refuseValue } from "./issues.js";

const UNITS: Readonly<Record<string, number>> = {
  b: 1,
  kb: 1e3,
  kib: 2 ** 10,
  k: 2 ** 10,
  mb: 1e6,
  mib: 2 ** 20,
  m: 2 ** 20,
  gb: 1e9,
  gib: 2 ** 30,
  g: 2 ** 30,
};

type ByteLimits = {
  readonly minBytes: number;
  readonly maxBytes: number;
  /** Examples and limits, for the error message. */
  readonly advice: string;
};

/** `64KiB`, `1MiB`, `500kB`; a bare number is bytes. Produces bytes. */
export function byteSize({ minBytes, maxBytes, advice }: ByteLimits) {
  const size = z
    .union([z.string(), z.number()])
    .register(z.globalRegistry, { title: "size" })
    .transform((value, context) => {
      const match = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(String(value).trim());
      const unit = UNITS[(match?.[2] || "b").toLowerCase()];
      const bytes = match === null || unit === undefined ? Number.NaN : Math.floor(Number(match[1]) * unit);
      if (bytes >= minBytes && bytes <= maxBytes) return bytes;
      return refuseValue(context, `${JSON.stringify(value)} is not a valid size: ${advice}`);
    });
  return size.register(formats, { format: formatByteSize });
}

/** The exact size in the largest unit that divides it, such as `64KiB`; otherwise a number of bytes. */
export function formatByteSize(bytes: number): string | number {
  for (const unit of ["GiB", "GB", "MiB", "MB", "KiB", "kB"]) {
    const count = bytes / (UNITS[unit.toLowerCase()] ?? 1);
    if (count > 0 && Number.isInteger(count)) return `${count}${unit}`;
  }
  return bytes;
}
