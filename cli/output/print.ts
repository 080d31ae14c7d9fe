import assert from "node:assert/strict";
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";

import { toPlain } from "../../common/wire/plain.js";
import type { Plain } from "../../common/wire/plain.js";
import type { CliIo } from "../io.js";
import type { Format } from "./format.js";
import { formatTable } from "./table.js";

export type Column<Row> = {
  readonly header: string;
  readonly value: (row: Row) => string;
  /** Shown with `-o wide` only. */
  readonly isWide?: boolean;
};

/** How one kind of resource is shown. */
export type Listing<Desc extends DescMessage> = {
  readonly schema: Desc;
  readonly columns: (io: CliIo) => readonly Column<MessageShape<Desc>>[];
  /** The identifier that `-o name` prints and that other commands accept. */
  readonly name: (row: MessageShape<Desc>) => string;
  /** Printed to standard error instead of an empty table. */
  readonly none: string;
};

let stringify: ((data: Plain) => string) | null = null;

/** Loads the YAML library. Must be called before anything is printed as YAML. */
export async function prepareYaml(): Promise<void> {
  ({ stringify } = await import("./yaml.js"));
}

function toYaml(data: Plain): string {
  assert(stringify !== null, "prepareYaml() comes before the first YAML");
  return stringify(data);
}

/** Prints a list in the given format. */
export function printList<Desc extends DescMessage>(
  io: CliIo,
  format: Format,
  listing: Listing<Desc>,
  rows: readonly MessageShape<Desc>[],
): void {
  switch (format) {
    case "json":
    case "yaml":
      printData(
        io,
        format,
        rows.map((row) => toPlain(listing.schema, row)),
      );
      return;
    case "name":
      for (const row of rows) io.out(`${listing.name(row)}\n`);
      return;
    case "table":
    case "wide": {
      if (rows.length === 0) {
        io.err(`${listing.none}\n`);
        return;
      }
      const columns = listing.columns(io).filter((column) => format === "wide" || column.isWide !== true);
      io.out(
        formatTable(
          columns.map((column) => column.header),
          rows.map((row) => columns.map((column) => column.value(row))),
          tableWidth(io, format),
        ),
      );
    }
  }
}

/** Tables are truncated only on a terminal, and never with `-o wide`. Null means no limit. */
export function tableWidth(io: CliIo, format: Format): number | null {
  return io.isTerminal && format === "table" ? io.width : null;
}

/** Prints one resource as JSON or YAML, as its name, or as the text from `toText`. */
export function printOne<Desc extends DescMessage>(
  io: CliIo,
  format: Format,
  item: {
    readonly schema: Desc;
    readonly message: MessageShape<Desc>;
    readonly name: string;
    readonly toText: () => string;
  },
): void {
  if (format === "json" || format === "yaml") printData(io, format, toPlain(item.schema, item.message));
  else if (format === "name") io.out(`${item.name}\n`);
  else io.out(item.toText());
}

export function printData(io: CliIo, format: "json" | "yaml", data: Plain): void {
  io.out(format === "json" ? `${JSON.stringify(data, null, 2)}\n` : toYaml(data));
}

/** Prints one record of a stream: a line of JSON, or a YAML document. */
export function printStreamed(io: CliIo, format: "json" | "yaml", data: Plain): void {
  io.out(format === "json" ? `${JSON.stringify(data)}\n` : `---\n${toYaml(data)}`);
}
