import assert from "node:assert/strict";
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { timestampDate } from "@bufbuild/protobuf/wkt";
import type { Timestamp } from "@bufbuild/protobuf/wkt";

import { formatTable } from "../../common/text/table.js";
import { toPlain } from "../../common/wire/plain.js";
import type { Plain } from "../../common/wire/plain.js";
import type { CliIo } from "../io.js";
import type { Format } from "./format.js";

/** Where a command prints, and in which format. */
export type CliOutput = { readonly io: CliIo; readonly format: Format };

type CellText<Row> = (row: Row) => string;
/** A table's columns by their headers, from left to right. `wide` marks those that only `-o wide` shows. */
export type Columns<Row> = Readonly<Record<string, CellText<Row> | { readonly wide: CellText<Row> }>>;

/** How one kind of row is shown as a table, and with `-o name`. */
export type TableLayout<Row> = {
  readonly columns: (io: CliIo) => Columns<Row>;
  /** The identifier that `-o name` prints and that other commands accept. */
  readonly name: (row: Row) => string;
  /** Printed to standard error instead of an empty table. */
  readonly none: string;
};

/** How one kind of protobuf message is shown. */
export type Listing<Desc extends DescMessage> = TableLayout<MessageShape<Desc>> & { readonly schema: Desc };

let stringify: ((data: Plain) => string) | null = null;

/** Loads the YAML library. Must be called before anything is printed as YAML. */
export async function prepareYaml(): Promise<void> {
  ({ stringify } = await import("./yaml.js"));
}

function toYaml(data: Plain): string {
  assert(stringify !== null, "Call prepareYaml() before printing YAML");
  return stringify(data);
}

/** Prints a list of protobuf messages in the given format. */
export function printList<Desc extends DescMessage>(
  output: CliOutput,
  listing: Listing<Desc>,
  rows: readonly MessageShape<Desc>[],
): void {
  printRows(output, rows, { ...listing, toData: (row) => toPlain(listing.schema, row) });
}

/** Prints a list in the given format. `toData` converts a row for JSON and YAML. */
export function printRows<Row>(
  { io, format }: CliOutput,
  rows: readonly Row[],
  layout: TableLayout<Row> & { readonly toData: (row: Row) => Plain },
): void {
  if (format === "json" || format === "yaml") printData(io, format, rows.map(layout.toData));
  else if (format === "name") for (const row of rows) io.out(`${layout.name(row)}\n`);
  else if (rows.length === 0) io.err(`${layout.none}\n`);
  else io.out(formatRows({ io, format }, layout, rows));
}

export function shownColumns<Row>({ io, format }: CliOutput, layout: TableLayout<Row>) {
  return Object.entries(layout.columns(io)).flatMap(([header, value]) => {
    if (!("wide" in value)) return { header, value };
    return format === "wide" ? { header, value: value.wide } : [];
  });
}

export function formatRows<Row>(
  { io, format }: CliOutput,
  layout: TableLayout<Row>,
  rows: readonly Row[],
): string {
  const columns = shownColumns({ io, format }, layout);
  return formatTable(
    columns.map((column) => column.header),
    rows.map((row) => columns.map((column) => column.value(row))),
    tableWidth(io, format),
  );
}

/** Tables are truncated only on a terminal, and never with `-o wide`. Null means no limit. */
export function tableWidth(io: CliIo, format: Format): number | null {
  return io.isTerminal && format === "table" ? io.width : null;
}

/** Prints one resource as JSON or YAML, as its name, or as the text from `toText`. */
export function printOne<Desc extends DescMessage>(
  { io, format }: CliOutput,
  schema: Desc,
  message: MessageShape<Desc>,
  name: string,
  toText: () => string,
): void {
  if (format === "json" || format === "yaml") printData(io, format, toPlain(schema, message));
  else io.out(format === "name" ? `${name}\n` : toText());
}

/** Like `printOne`, for a result that is not a protobuf message and takes one line. */
export function printResult({ io, format }: CliOutput, data: Plain, name: string, line = name): void {
  if (format === "json" || format === "yaml") printData(io, format, data);
  else io.out(`${format === "name" ? name : line}\n`);
}

/** Prints a line to standard error, unless the format is one for scripts. */
export function printRemark(output: CliOutput, line: string): void {
  if (isTableFormat(output)) output.io.err(`${line}\n`);
}

export function isTableFormat({ format }: CliOutput): boolean {
  return format === "table" || format === "wide";
}

export function printData(io: CliIo, format: "json" | "yaml", data: Plain): void {
  io.out(format === "json" ? `${JSON.stringify(data, null, 2)}\n` : toYaml(data));
}

/** Prints one record of a stream: a line of JSON, or a YAML document. */
export function printStreamed(io: CliIo, format: "json" | "yaml", data: Plain): void {
  io.out(format === "json" ? `${JSON.stringify(data)}\n` : `---\n${toYaml(data)}`);
}

/** ISO 8601 in UTC, or `-` if the time is not set. */
export function formatTimestamp(time: Timestamp | undefined): string {
  return time === undefined ? "-" : timestampDate(time).toISOString();
}
