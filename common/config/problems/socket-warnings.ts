import type { FileConfig } from "../model.js";

/** Warns about socket paths that HAProxy cannot listen on. They are no errors, because a symbolic link to one works. */
export function socketWarnings({ replicated, agent }: FileConfig): readonly string[] {
  const targets = [
    ...Object.values(replicated.balancers).map(
      ({ name, target }) => [`load balancer ${name}`, target] as const,
    ),
    ...Object.entries(agent.proxies).map(([name, target]) => [`agent.proxies.${name}`, target] as const),
  ];
  return targets.flatMap(([owner, target]) =>
    Object.entries({
      stats_socket: target?.statsSocket ?? "",
      "reload.master": target?.reload.kind === "master" ? target.reload.socket : "",
    })
      .filter(([, path]) => /[$,]/.test(path))
      .map(
        ([key, path]) =>
          `${owner}: HAProxy cannot listen on ${key} ${JSON.stringify(path)}, because it reads "$" as a variable and "," as a separator; use a path without them`,
      ),
  );
}
