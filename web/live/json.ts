import type { Timestamp } from "@bufbuild/protobuf/wkt";

/**
 * The JSON form of a protobuf message in the REST API (`toPlain` in common/wire): 64-bit integers are numbers, enums
 * are strings, timestamps are ISO 8601, and unset fields are null.
 */
export type Json<Value> = Value extends bigint
  ? number
  : Value extends string | boolean
    ? Value
    : Value extends number
      ? `${number}` extends `${Value}`
        ? number
        : string
      : Value extends Timestamp
        ? string
        : Value extends readonly (infer Item)[]
          ? readonly Json<Item>[]
          : {
              readonly [
                Key in keyof Value as Key extends `$${string}` ? never : Key
              ]-?: undefined extends Value[Key] ? Json<NonNullable<Value[Key]>> | null : Json<Value[Key]>;
            };
