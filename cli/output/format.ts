/** The values of `--output`. `wide` is a table with more columns; `name` prints one identifier per line. */
export const FORMATS = ["table", "wide", "json", "yaml", "name"] as const;
export type Format = (typeof FORMATS)[number];

/** A value of `--output` that only `duckctl uptime` accepts. */
export const CSV_FORMAT = "csv";
