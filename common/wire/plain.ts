import type { DescField, DescMessage, JsonValue, Message, MessageShape } from "@bufbuild/protobuf";
import { isMessage } from "@bufbuild/protobuf";
import type { Timestamp } from "@bufbuild/protobuf/wkt";
import { StructSchema, TimestampSchema, timestampDate, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Event } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { EventSchema, ProxyDeliverySchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { toCloudEvent } from "../events/cloud-event.js";
import { mapValues } from "../map-values.js";
import { enumWord } from "./enums.js";

export type Plain = JsonValue;
export type PlainObject = { [key: string]: Plain };

/** By message: former JSON field names, each with the field whose value it repeats. Scripts still read them. */
export const FIELD_ALIASES: ReadonlyMap<DescMessage, Readonly<Record<string, string>>> = new Map([
  [ProxyDeliverySchema, { appliedGeneration: "acknowledged", observedGeneration: "observed" }],
]);

/**
 * Converts a message to JSON for output: camelCase fields, enum names, 64-bit integers as numbers (strings beyond
 * 2^53), ISO 8601 times and base64 bytes. Absent fields are null, except for the unset members of a `oneof`, which are
 * omitted. Events become CloudEvents.
 */
export function toPlain<Desc extends DescMessage>(desc: Desc, message: MessageShape<Desc>): PlainObject {
  if (desc.typeName === EventSchema.typeName) return plainEvent(message as unknown as Event);
  const values = message as unknown as Readonly<Record<string, unknown>>;
  const plain: PlainObject = {};
  for (const field of desc.fields) {
    if (field.oneof === undefined) {
      plain[field.localName] = plainField(field, values[field.localName]);
      continue;
    }
    const chosen = values[field.oneof.localName] as { readonly case?: string; readonly value?: unknown };
    if (chosen.case === field.localName) plain[field.localName] = plainField(field, chosen.value);
  }
  for (const [alias, name] of Object.entries(FIELD_ALIASES.get(desc) ?? {}))
    plain[alias] = plain[name] ?? null;
  return plain;
}

function plainEvent({ index, at, data, ...event }: Event): PlainObject {
  const atMs = at === undefined ? 0 : timestampMs(at);
  return toCloudEvent({ ...event, index: Number(index), atMs, data: data ?? {} }) as PlainObject;
}

function plainField(field: DescField, value: unknown): Plain {
  switch (field.fieldKind) {
    case "list":
      return (value as readonly unknown[]).map((item) => plainItem(field, item));
    case "map":
      return mapValues(value as Readonly<Record<string, unknown>>, (item) => plainItem(field, item));
    default:
      return value === undefined ? null : plainItem(field, value);
  }
}

function plainItem(field: DescField, value: unknown): Plain {
  if (field.message !== undefined) return plainSubmessage(field.message, value);
  if (field.enum !== undefined) return enumWord(field.enum, value as number);
  return plainScalar(value);
}

function plainSubmessage(desc: DescMessage, value: unknown): Plain {
  if (desc.typeName === TimestampSchema.typeName) return plainTime(value as Timestamp);
  // The protobuf runtime already represents a Struct as plain JSON.
  if (desc.typeName === StructSchema.typeName && !isMessage(value)) return value as PlainObject;
  return toPlain(desc, value as Message);
}

function plainTime(time: Timestamp): Plain {
  const date = timestampDate(time);
  return Number.isNaN(date.getTime()) ? null : date.toISOString();
}

function plainScalar(value: unknown): Plain {
  if (typeof value === "bigint") {
    const number = Number(value);
    return Number.isSafeInteger(number) ? number : value.toString();
  }
  if (value instanceof Uint8Array) return Buffer.from(value).toString("base64");
  // JSON has no Infinity or NaN.
  if (typeof value === "number" && !Number.isFinite(value)) return null;
  return value as string | number | boolean;
}
