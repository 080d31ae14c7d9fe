import type { NodeRef } from "../../../common/model/node.js";
import { nodeKey } from "../../../common/model/node.js";
import { displayWidth, formatTable } from "../../../common/text/table.js";
import { toPlain } from "../../../common/wire/plain.js";
import { NodeSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Node } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { NODE_LIST } from "../../output/listings.js";
import { printStreamed, tableWidth, shownColumns } from "../../output/print.js";
import type { CliSession } from "../../client/session.js";
import { watchAndShow } from "../../output/watch.js";

type Row = { readonly node: Node; readonly isRemoved: boolean };

/** Prints the nodes, then a row for each change. A node that stops matching the filter gets one last row. */
export function watchNodes(
  session: CliSession,
  scope: NodeRef,
  isMatch: (node: Node) => boolean,
): Promise<void> {
  const print = rowPrinter(session);
  let previous: ReadonlyMap<string, Node> = new Map();
  return watchAndShow(session, async () => {
    // A request for one node would fail once the node is removed.
    const request = previous.size === 0 ? scope : { cluster: scope.cluster };
    const { nodes, index } = await session.control.listNodes(request, session.call);
    const current = new Map(
      nodes
        .filter(({ addr }) => scope.addr === "" || addr === scope.addr)
        .map((node) => [nodeKey(node), node]),
    );
    const rows: Row[] = [];
    for (const [name, node] of new Map([...previous, ...current])) {
      const [before, isRemoved] = [previous.get(name), !current.has(name)];
      const hasChanged = before === undefined || isRemoved || signatureOf(before) !== signatureOf(node);
      if (hasChanged && (isMatch(node) || (before !== undefined && isMatch(before))))
        rows.push({ node, isRemoved });
    }
    print(rows);
    previous = current;
    return index;
  });
}

/** The fields whose change prints a row. Latency and replication lag change with every check and are left out. */
function signatureOf({ state, rotation, rotationRule, role, attributes }: Node): string {
  return JSON.stringify([state, rotation, rotationRule, role, attributes]);
}

function rowPrinter({ io, format }: CliSession): (rows: readonly Row[]) => void {
  if (format === "name") return (rows) => rows.forEach(({ node }) => io.out(`${nodeKey(node)}\n`));
  if (format === "json" || format === "yaml")
    return (rows) =>
      rows.forEach(({ node, isRemoved }) =>
        printStreamed(io, format, { ...toPlain(NodeSchema, node), isRemoved }),
      );
  const columns = shownColumns({ io, format }, NODE_LIST);
  const headers = columns.map(({ header }) => header);
  /** The widest cell of each column so far: columns stay aligned with earlier rows. */
  let widest: readonly string[] | null = null;
  return (rows) => {
    const cells = rows.map(({ node, isRemoved }) =>
      isRemoved ? [node.cluster, node.addr, "removed"] : columns.map(({ value }) => value(node)),
    );
    const [header, , ...lines] = formatTable(
      headers,
      [widest ?? headers, ...cells],
      tableWidth(io, format),
    ).split("\n");
    if (widest === null) io.out(`${header}\n`);
    io.out(lines.join("\n"));
    widest = cells.reduce(wider, widest ?? headers);
  };
}

function wider(left: readonly string[], right: readonly string[]): readonly string[] {
  return left.map((cell, at) =>
    displayWidth(right[at] ?? "") > displayWidth(cell) ? (right[at] ?? "") : cell,
  );
}
