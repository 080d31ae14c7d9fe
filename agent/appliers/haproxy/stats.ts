/** Parses the CSV of `show stat` into rows keyed by column name. Quoted cells may contain commas and become empty. */
export function parseStats(text: string): readonly Readonly<Record<string, string>>[] {
  const start = text.indexOf("# pxname,");
  if (start < 0) return [];
  const cellsOf = (line: string) => line.replaceAll(/"(?:[^"]|"")*"/g, "").split(",");
  const [columns = [], ...rows] = text
    .slice(start + 2)
    .split("\n")
    .filter((line) => line !== "")
    .map(cellsOf);
  return rows.map((cells) => Object.fromEntries(columns.map((name, at) => [name, cells[at] ?? ""])));
}
