import { homedir } from "node:os";
import { tryOr } from "../errors.js";

/** A container's user may have neither `HOME` nor a passwd entry. Container runtimes then use `/` too. */
export function homeDirectory(env: Readonly<Record<string, string | undefined>>): string {
  return env["HOME"] || tryOr(homedir, "") || "/";
}
