import { readdir, readlink, realpath } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";

import { readOrEmpty } from "../../../common/system/read-or-empty.js";
import { findMasterProcess, findWorkerProcess } from "./processes.js";

type LaunchContext = {
  readonly folder: string;
  readonly environment: Readonly<NodeJS.ProcessEnv>;
  /** The command-line flags that affect parsing: master-worker mode (-W) and the local peer name (-L). */
  readonly flags: readonly string[];
  /** The real paths of the configuration files, in load order. Empty if unknown. */
  readonly files: readonly string[];
};

/** Variables that are private to one process, or that a master sets for its own next reload. */
const PRIVATE_VARIABLE = /^(NODE_|HAPROXY_(MWORKER|PROCESSES|LOAD_SUCCESS)|NOTIFY_SOCKET|LISTEN_|WATCHDOG_)/;

/**
 * Finds how the running HAProxy was started, because its files may use relative paths and environment variables. Falls
 * back to the directory of `path` and this process's environment.
 * @param worker The worker's identity as reported by the runtime API.
 */
export async function readLaunchContext(worker: string | null, path: string): Promise<LaunchContext> {
  const ownEnv = Object.fromEntries(
    Object.entries(process.env).filter(([key]) => !PRIVATE_VARIABLE.test(key)),
  );
  // Prefer the master, because a worker may have entered a chroot.
  const found = (await findMasterProcess(worker)) ?? (await findWorkerProcess(worker));
  if (found === null) return { folder: dirname(path), environment: ownEnv, flags: [], files: [] };
  const [text, root, folder, command] = await Promise.all([
    readOrEmpty(`/proc/${found.pid}/environ`),
    readlink(`/proc/${found.pid}/root`).catch(() => "/"),
    readlink(`/proc/${found.pid}/cwd`).catch(() => ""),
    readOrEmpty(`/proc/${found.pid}/cmdline`),
  ]);
  const variables = Object.fromEntries(
    text.split("\0").flatMap((line) => {
      const [name = "", ...value] = line.split("=");
      return name === "" || PRIVATE_VARIABLE.test(name) ? [] : [[name, value.join("=")]];
    }),
  );
  const startFolder = root === "/" ? folder : variables["PWD"];
  const workingFolder = startFolder === undefined || startFolder === "" ? dirname(path) : startFolder;
  const args = command.split("\0");
  return {
    folder: workingFolder,
    // The validator binary is looked up in this process's PATH.
    environment: text === "" ? ownEnv : { ...variables, PATH: ownEnv["PATH"] ?? "" },
    flags: flagsOf(args),
    files: await resolveConfigFiles(args, workingFolder),
  };
}

async function resolveConfigFiles(args: readonly string[], folder: string): Promise<readonly string[]> {
  const paths = args.filter((_, index) => args[index - 1] === "-f").map((file) => resolve(folder, file));
  const found = paths.map(async (file) => {
    const inside = await readdir(file).catch(() => null);
    // HAProxy loads the non-hidden .cfg files of a directory in lexical order.
    const parts = inside?.filter((name) => /^[^.].*\.cfg$/.test(name)).sort();
    return parts?.map((name) => join(file, name)) ?? [file];
  });
  const files = (await Promise.all(found)).flat();
  return Promise.all(files.map((file) => realpath(file).catch(() => file)));
}

function flagsOf(args: readonly string[]): readonly string[] {
  const name = args[args.indexOf("-L") + 1];
  return [
    ...(args.some((arg) => /^-Ws?$/.test(arg)) ? ["-W"] : []),
    ...(args.includes("-L") && name !== undefined ? ["-L", name] : []),
  ];
}
