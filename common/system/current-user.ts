import { homedir, userInfo } from "node:os";
import { tryOr } from "../errors.js";

/** A container's user may have neither `HOME` nor a passwd entry. Container runtimes then use `/` too. */
export function homeDirectory(env: Readonly<Record<string, string | undefined>>): string {
  return env["HOME"] || tryOr(homedir, "") || "/";
}

/** This process's user name, URL-encoded. Falls back to the uid, which has no name in some containers. */
export function processUserName(): string {
  return tryOr(() => encodeURIComponent(userInfo().username), String(process.getuid?.() ?? "unknown"));
}

/** The user to record in the audit log. Under sudo, the user who ran sudo. */
export function invokingUser(): string {
  const { SUDO_USER: sudoUser } = process.env;
  return sudoUser !== undefined && /^[\w.-]+$/.test(sudoUser) ? sudoUser : processUserName();
}

export function isRootUser(): boolean {
  return process.getuid?.() === 0;
}
