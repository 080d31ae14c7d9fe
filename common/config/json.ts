export type JsonValue = null | boolean | number | string | readonly JsonValue[] | JsonObject;
export type JsonObject = { readonly [key: string]: JsonValue };

export type PathSegment = string | number;
/** The keys and list indexes that lead to a value in the configuration. */
export type KeyPath = readonly PathSegment[];
