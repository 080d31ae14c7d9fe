import { spawnSync } from "node:child_process";

/** Runs Node with these arguments until it exits. @throws Error if it fails. */
export function timeNode(command: readonly string[]): { wallMs: number; cpuMs: number } {
  const startedMs = performance.now();
  // `times` prints the CPU time of the shell's children: in milliseconds in bash, but in ticks of 10 ms in dash.
  const { stdout, stderr, status } = spawnSync(
    "bash",
    ["-c", '"$@" > /dev/null && times', "bash", process.execPath, ...command],
    {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "pipe"],
    },
  );
  if (status !== 0) throw new Error(`${command.join(" ")} failed with exit code ${status}: ${stderr}`);
  const spent = [...(stdout.split("\n")[1] ?? "").matchAll(/(\d+)m([\d.]+)s/g)];
  const cpuMs = spent.reduce(
    (sum, [, minutes, seconds]) => sum + Number(minutes) * 60_000 + Number(seconds) * 1_000,
    0,
  );
  return { wallMs: performance.now() - startedMs, cpuMs };
}
