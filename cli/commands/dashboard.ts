import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { ensurePrivateFolder } from "../../common/net/local-socket.js";
import { isRootUser } from "../../common/system/current-user.js";
import type { CliIo } from "../io.js";
import { printData } from "../output/print.js";
import type { DuckctlCommand } from "./command.js";

/** `duckctl dashboard`: prints a single-use sign-in link for the web UI, and opens it if there is a browser. */
export function defineDashboard(dashboard: DuckctlCommand): void {
  dashboard.sessionAction(async ({ control, call, io, format }) => {
    const { code, httpAddress, isHttps } = await control.createSignInCode({}, call);
    // Browsers never send the URL fragment to a server.
    const address = `${isHttps ? "https" : "http"}://${httpAddress}/#code=${code}`;
    if (format === "json" || format === "yaml") {
      printData(io, format, { address });
      return;
    }
    if (hasBrowser(io)) openBrowser(address);
    io.out(`${address}\n`);
    io.err("This sign-in link works once and expires in one minute\n");
  });
}

function hasBrowser({ isTerminal, env }: CliIo): boolean {
  if (!isTerminal || isRootUser()) return false;
  return process.platform === "darwin" || (env["DISPLAY"] ?? env["WAYLAND_DISPLAY"] ?? "") !== "";
}

/** Passes the URL in a private file, because any user on the host can read a command's arguments. */
function openBrowser(address: string): void {
  const file = join(ensurePrivateFolder(), "dashboard.html");
  writeFileSync(file, `<!doctype html><meta http-equiv="refresh" content="0;url=${address}">`, {
    mode: 0o600,
  });
  const program = process.platform === "darwin" ? "open" : "xdg-open";
  spawn(program, [file], { stdio: "ignore", detached: true })
    .on("error", () => undefined)
    .unref();
}
