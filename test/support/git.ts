import { execFileSync } from "node:child_process";
import { needCommand } from "./needs.js";

/** Makes a folder a repository with one commit, regardless of the user's git configuration. Returns the commit's hash. */
export function commitAll(folder: string): string {
  const env = { PATH: process.env["PATH"], GIT_CONFIG_NOSYSTEM: "1" };
  const git = (...args: readonly string[]): string =>
    execFileSync(needCommand("git"), args, { cwd: folder, env, encoding: "utf8" });
  git("init", "--quiet", "--initial-branch=main");
  git("add", "--all");
  git("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--quiet", "--message=test");
  return git("rev-parse", "HEAD").trim();
}
