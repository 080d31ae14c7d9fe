/** Applies source maps to failures only. With --enable-source-maps, every test process would parse all of them. */
import { existsSync, readFileSync } from "node:fs";
import { SourceMap } from "node:module";
import { fileURLToPath } from "node:url";

/** Replaces the stack trace locations in compiled tests with those in the source. @param {string} text */
export function withSourceLocations(text) {
  return text.replaceAll(/(file:\/\/\/\S+\.js):(\d+):(\d+)/g, (location, url, line, column) => {
    const map = new URL(`${url}.map`);
    if (!existsSync(map)) return location;
    const origin = new SourceMap(JSON.parse(readFileSync(map, "utf8"))).findOrigin(
      Number(line),
      Number(column),
    );
    if (!("fileName" in origin)) return location;
    return `${fileURLToPath(new URL(origin.fileName, map))}:${origin.lineNumber}:${origin.columnNumber}`;
  });
}
