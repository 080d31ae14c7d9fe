import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";

export type TableColumn<Row> = {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** Makes the column sortable. Rows without a value come last. */
  readonly sortBy?: (row: Row) => string | number | null;
  /**
   * `number`: aligned right. `text`: wraps, and takes the spare width. `chart`: a fixed share of the width.
   * `actions`: buttons, with a title only for screen readers. Other cells do not wrap unless they are long.
   */
  readonly kind?: "number" | "text" | "chart" | "actions";
};

const PHONE_PX = 600;

type Sorting = { readonly title: string; readonly isDescending: boolean };

/** The sorted rows of a table's current page. */
export type TableView<Row> = {
  readonly rows: readonly Row[];
  readonly total: number;
  readonly first: number;
  readonly pageSize: number;
  readonly sorting: Sorting | null;
  readonly sort: (title: string) => void;
  readonly setFirst: (first: number) => void;
};

/** Shared, because `localeCompare` would create a collator for every comparison. */
export const naturalOrder = new Intl.Collator("en", { numeric: true });

/**
 * Sorts and pages rows. They keep their given order until the user chooses a column. Use it with `<Table>` if the
 * visible rows need more data; otherwise use `<DataTable>`.
 */
export function useTableView<Row>(
  rows: readonly Row[],
  columns: readonly Pick<TableColumn<Row>, "title" | "sortBy">[],
  pageSize = 25,
): TableView<Row> {
  const [sorting, setSorting] = useState<Sorting | null>(null);
  const [wantedFirst, setFirst] = useState(0);
  const sortBy = columns.find(({ title }) => title === sorting?.title)?.sortBy;
  const sorted = useMemo(
    () => (sortBy === undefined ? rows : sortRows(rows, sortBy, sorting?.isDescending === true)),
    [rows, sortBy, sorting],
  );
  const first = wantedFirst < rows.length ? wantedFirst : 0;
  const sort = (title: string): void => {
    setSorting({ title, isDescending: sorting?.title === title && !sorting.isDescending });
    setFirst(0);
  };
  return {
    rows: sorted.slice(first, first + pageSize),
    total: rows.length,
    first,
    pageSize,
    sorting,
    sort,
    setFirst,
  };
}

function sortRows<Row>(
  rows: readonly Row[],
  sortBy: (row: Row) => string | number | null,
  isDescending: boolean,
): readonly Row[] {
  return rows
    .map((row) => ({ row, key: sortBy(row) }))
    .sort(({ key: left }, { key: right }) => {
      if (left === null || right === null) return Number(left === null) - Number(right === null);
      const order =
        typeof left === "number" && typeof right === "number"
          ? left - right
          : naturalOrder.compare(String(left), String(right));
      return isDescending ? -order : order;
    })
    .map(({ row }) => row);
}

type TableProps<Row> = {
  /** The table's name for screen readers. */
  readonly label: string;
  readonly columns: readonly TableColumn<Row>[];
  readonly keyOf: (row: Row) => string;
  /** Shown if there are no rows. */
  readonly empty: ComponentChildren;
};

type DataTableProps<Row> = TableProps<Row> & { readonly rows: readonly Row[]; readonly pageSize?: number };
type ViewProps<Row> = { readonly view: TableView<Row> };

export function DataTable<Row>({ rows, pageSize, ...props }: DataTableProps<Row>) {
  return <Table {...props} view={useTableView(rows, props.columns, pageSize)} />;
}

export function Table<Row>({ label, columns, keyOf, empty, view }: TableProps<Row> & ViewProps<Row>) {
  const container = useStacking();
  if (view.total === 0) return <p class="empty">{empty}</p>;
  return (
    <div class="table" ref={container}>
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map((column) => (
              <Heading key={column.title} {...column} view={view} />
            ))}
          </tr>
        </thead>
        <tbody>
          {view.rows.map((row) => (
            <tr key={keyOf(row)}>
              {columns.map(({ title, cell, kind }) => (
                <td key={title} class={kind} data-title={title}>
                  <div>{cell(row)}</div>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {view.total > view.pageSize && <Pager view={view} />}
    </div>
  );
}

/** Fits a table into its container: first its cells wrap (class `tight`), then each row becomes a block (`stacked`). */
function useStacking() {
  const container = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const fit = (): void => {
      const element = container.current;
      if (element === null) return;
      const isTooWide = (): boolean => innerWidth <= PHONE_PX || element.scrollWidth > element.clientWidth;
      element.classList.remove("tight", "stacked");
      element.classList.toggle("tight", isTooWide());
      if (isTooWide()) element.classList.replace("tight", "stacked");
    };
    fit();
    addEventListener("resize", fit);
    return () => removeEventListener("resize", fit);
  });
  return container;
}

function Heading<Row>({ title, kind, sortBy, view }: TableColumn<Row> & ViewProps<Row>) {
  const direction = view.sorting?.isDescending === true ? "descending" : "ascending";
  return (
    <th scope="col" class={kind} aria-sort={view.sorting?.title === title ? direction : undefined}>
      {sortBy === undefined ? (
        <span class={kind === "actions" ? "visually-hidden" : undefined}>{title}</span>
      ) : (
        <button type="button" onClick={() => view.sort(title)}>
          {title}
        </button>
      )}
    </th>
  );
}

type PagerProps = { readonly view: Pick<TableView<unknown>, "first" | "pageSize" | "total" | "setFirst"> };

export function Pager({ view: { first, pageSize, total, setFirst } }: PagerProps) {
  const last = Math.min(total, first + pageSize);
  return (
    <p class="tools pager">
      <span class="quiet">
        {first + 1}–{last} of {total}
      </span>
      <button type="button" disabled={first === 0} onClick={() => setFirst(first - pageSize)}>
        Previous
      </button>
      <button type="button" disabled={last === total} onClick={() => setFirst(last)}>
        Next
      </button>
    </p>
  );
}
