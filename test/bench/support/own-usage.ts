/** The CPU time of all threads of this process, which includes garbage collection and compilation. */
export function ownCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
