import { isAbsolute, resolve } from "node:path";
import { expandHome } from "../files/home-path.js";
import type { KeyPath, PathSegment } from "../json.js";

export type LoadContext = {
  /** Base for relative paths. Null for a text sent through the API, whose replicated paths must be absolute. */
  readonly baseDirectory: string | null;
  /** The expansion of `~`. */
  readonly home: () => string;
  /** The default id of coordinator and agent. */
  readonly hostName: string;
  /** The default state directories. */
  readonly stateDirs: { readonly coordinator: string; readonly agent: string };
};

/** Reports a problem of a key or a key path, relative to the current value. */
export type ReportKey = (key: PathSegment | KeyPath, message: string) => void;

const HOST_SECTIONS: ReadonlySet<unknown> = new Set(["coordinator", "transports", "agent"]);

/** The position of a value in the file that is being loaded. */
export class Place {
  readonly context: LoadContext;
  readonly #report: (path: KeyPath, message: string) => void;
  readonly #path: KeyPath;

  constructor(context: LoadContext, report: (path: KeyPath, message: string) => void, path: KeyPath = []) {
    this.context = context;
    this.#report = report;
    this.#path = path;
  }

  at(...segments: KeyPath): Place {
    return new Place(this.context, this.#report, [...this.#path, ...segments]);
  }

  report(message: string): void {
    this.#report(this.#path, message);
  }

  /** Resolves a file system path. Every coordinator uses a replicated path, so it must end up absolute. */
  resolve(path: string): string {
    const { baseDirectory: base, home } = this.context;
    if (base !== null) return resolve(base, expandHome(path, base, home));
    if (isAbsolute(path) || HOST_SECTIONS.has(this.#path[0])) return expandHome(path, base, home);
    this.report(
      `the relative path ${JSON.stringify(path)} cannot be resolved in a configuration sent through the API: use an absolute path`,
    );
    return path;
  }
}
