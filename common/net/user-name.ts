import { userInfo } from "node:os";

/** This process's user name, URL-encoded. Falls back to the uid, which has no name in some containers. */
export function processUserName(): string {
  try {
    return encodeURIComponent(userInfo().username);
  } catch {
    return String(process.getuid?.() ?? "unknown");
  }
}

/** The user to record in the audit log. Under sudo, the user who ran sudo. */
export function invokingUser(): string {
  const { SUDO_USER: sudoUser } = process.env;
  return sudoUser !== undefined && /^[\w.-]+$/.test(sudoUser) ? sudoUser : processUserName();
}
