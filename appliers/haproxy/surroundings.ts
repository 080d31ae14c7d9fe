import { readdir, readFile, readlink, realpath } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";

import { masterOf, processOf } from "./processes.js";

type Surroundings = {
  readonly folder: string;
  readonly environment: Readonly<Record<string, string>>;
  /** What it was told beside its files and decides how these are read: that it has a master, and its own name. */
  readonly flags: readonly string[];
  /** Its files in the order in which it reads them, without links; empty: not known. */
  readonly files: readonly string[];
};

/** What a master leaves to itself for the next reload, and what belongs to one process alone. */
const OWN = /^(NODE_|HAPROXY_(MWORKER|PROCESSES|LOAD_SUCCESS)|NOTIFY_SOCKET|LISTEN_|WATCHDOG_)/;

/**
 * Where the running HAProxy was started and with which variables: its files may name others relative to the one, and use
 * the other. Where that is not known, the folder is that of its file, and the variables are our own.
 * @param worker As seen over a socket of HAProxy's.
 */
export async function surroundingsOf(worker: string | null, path: string): Promise<Surroundings> {
  const own = ownEnvironment();
  // A worker may have moved into a chroot; its master never does.
  const found = (await masterOf(worker)) ?? (await processOf(worker));
  if (found === null) return { folder: dirname(path), environment: own, flags: [], files: [] };
  const [text, root, folder, command] = await Promise.all([
    readFile(`/proc/${found.pid}/environ`, "utf8").catch(() => ""),
    readlink(`/proc/${found.pid}/root`).catch(() => "/"),
    readlink(`/proc/${found.pid}/cwd`).catch(() => ""),
    readFile(`/proc/${found.pid}/cmdline`, "utf8").catch(() => ""),
  ]);
  const told = Object.fromEntries(
    text.split("\0").flatMap((line) => {
      const [name = "", ...value] = line.split("=");
      return name === "" || OWN.test(name) ? [] : [[name, value.join("=")]];
    }),
  );
  const started = root === "/" ? folder : told["PWD"];
  const place = started === undefined || started === "" ? dirname(path) : started;
  const words = command.split("\0");
  return {
    folder: place,
    // The program to check with is looked for on our own path.
    environment: text === "" ? own : { ...told, PATH: own["PATH"] ?? "" },
    flags: flagsOf(words),
    files: await filesOf(words, place),
  };
}

async function filesOf(words: readonly string[], folder: string): Promise<readonly string[]> {
  const named = words.filter((_, index) => words[index - 1] === "-f").map((file) => resolve(folder, file));
  const found = named.map(async (file) => {
    const inside = await readdir(file).catch(() => null);
    // Of a folder it reads these, sorted.
    const parts = inside?.filter((name) => /^[^.].*\.cfg$/.test(name)).sort();
    return parts?.map((name) => join(file, name)) ?? [file];
  });
  const files = (await Promise.all(found)).flat();
  return Promise.all(files.map((file) => realpath(file).catch(() => file)));
}

function flagsOf(words: readonly string[]): readonly string[] {
  const name = words[words.indexOf("-L") + 1];
  return [
    ...(words.some((word) => /^-Ws?$/.test(word)) ? ["-W"] : []),
    ...(words.includes("-L") && name !== undefined ? ["-L", name] : []),
  ];
}

function ownEnvironment(): Readonly<Record<string, string>> {
  const copy: Record<string, string> = {};
  for (const [name, value] of Object.entries(process.env)) {
    if (value !== undefined && !OWN.test(name)) copy[name] = value;
  }
  return copy;
}
