import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { startEnvoy } from "./envoy.js";
import { startHaproxy } from "./haproxy.js";
import { startNginx } from "./nginx.js";
import type { TestTier } from "./test-tier.js";

type ServedProxy = {
  readonly program: "haproxy" | "nginx" | "envoy";
  /** The YAML keys that set the type and mode of the load balancer `edge`. `PORT` is a placeholder for a free port. */
  readonly balancer: string;
  /**
   * The YAML keys for the file and its reload, or empty without a file. `FOLDER` is a placeholder for the tier's
   * folder.
   */
  readonly file: string;
  /** False for nginx: its reload closes idle connections, which can race with a request on one of them. */
  readonly keepsConnections: boolean;
  /** Starts the proxy. Its configuration file must already exist. */
  readonly start: (
    tier: Pick<TestTier, "folder" | "duckctl">,
  ) => Promise<{ readonly pid: number; readonly stop: () => Promise<void> }>;
};

/** A real proxy of each kind, for running the same test against all of them. */
export const SERVED_PROXIES = {
  haproxy: {
    program: "haproxy",
    balancer: "type: haproxy, mode: file",
    file: "path: FOLDER/haproxy.cfg, reload: {master: FOLDER/m.sock}",
    keepsConnections: true,
    start: ({ folder }) =>
      startHaproxy({ files: [join(folder, "haproxy.cfg")], masterSocket: join(folder, "m.sock") }),
  },
  envoy: {
    program: "envoy",
    balancer: "type: envoy",
    file: "",
    keepsConnections: true,
    start: async (tier) => {
      const file = join(tier.folder, "envoy.yaml");
      await writeFile(file, (await tier.duckctl("balancers", "bootstrap", "edge")).out);
      return startEnvoy({ file });
    },
  },
  "envoy with files": {
    program: "envoy",
    balancer: "type: envoy, mode: file, admin: 127.0.0.1:PORT",
    file: "path: FOLDER/envoy.yaml",
    keepsConnections: true,
    start: ({ folder }) => startEnvoy({ file: join(folder, "envoy.yaml") }),
  },
  nginx: {
    program: "nginx",
    balancer: "type: nginx, mode: file",
    file: "path: FOLDER/nginx.conf, reload: {pid_file: FOLDER/nginx.pid}",
    keepsConnections: false,
    start: ({ folder }) =>
      startNginx({ file: join(folder, "nginx.conf"), pidFile: join(folder, "nginx.pid") }),
  },
} satisfies Readonly<Record<string, ServedProxy>>;
