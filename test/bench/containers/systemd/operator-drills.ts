/** What an operator sees and does between failures: status, logs, advice, and ordinary mistakes. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";

import { PRODUCTION_PAGE } from "../../../support/docs/production-page.js";
import { eventually } from "../kubernetes/api.js";
import { SWITCHOVER, UNDISTURBED } from "../kubernetes/drill.js";
import { lab } from "../lab.js";
import type { RedisTarget } from "../plain-client.js";
import type { SystemdDrill } from "./drill.js";
import { HOSTS, bootBlank, ipOf, on, outputOf } from "./hosts.js";

const FILE = "/etc/clusterduck/clusterduck.yaml";
const AS_USER = "setpriv --reuid nobody --regid nogroup --clear-groups env HOME=/tmp";
const WAIT_MS = 60_000;

/** A text that the page shows as code. */
function fromPage(code: string): string {
  assert.ok(PRODUCTION_PAGE.includes(`\`${code}\``), `The page does not show ${code}`);
  return code;
}

/** Keeps idle connections open, as a client's pool does. Returns a function that closes them. */
function startPool({ host, port }: RedisTarget): () => void {
  const sockets = new Set<Socket>();
  let isOpen = true;
  const open = (): void => {
    if (!isOpen) return;
    const socket = connect(port, host).resume();
    sockets.add(socket.on("error", () => undefined));
    socket.on("close", () => sockets.delete(socket) && setTimeout(open, 50));
  };
  for (let count = 0; count < 20; count++) open();
  return () => {
    isOpen = false;
    for (const socket of sockets) socket.destroy();
  };
}

export const OPERATOR_DRILLS: readonly SystemdDrill[] = [
  {
    name: "proxy-error-stays",
    title: "All Redis servers stopped for 5 s",
    goal: { lost: 0 },
    run: async ({ installation, traffic }) => {
      const closePool = startPool(installation.target());
      try {
        await delay(12_000);
        await on(installation.proxy, "systemctl reload haproxy");
        await delay(12_000);
        for (const host of HOSTS) await on(host, "systemctl stop redis-server");
        await delay(5_000);
        for (const host of HOSTS) await on(host, "systemctl start redis-server");
        await traffic.untilWriting();
        await eventually(
          async () => assert.match(await installation.duckctl("status"), /^No problems/m),
          WAIT_MS,
        );
      } finally {
        closePool();
      }
    },
  },
  {
    name: "restored-file",
    title: "A coordinator's old file put back",
    goal: UNDISTURBED,
    run: async ({ installation, replica }) => {
      const clusters = await on("c1", "cat cache.yaml");
      await on(
        replica,
        `cp -p ${FILE} original.yaml; cat >> ${FILE}; systemctl reload duck-coordinator`,
        clusters,
      );
      await outputOf(replica, `cp -p original.yaml ${FILE}; systemctl reload duck-coordinator`);
      let advice = "";
      await eventually(async () => {
        advice = /removes cluster[^]*?try: (.*)/.exec(await installation.duckctl("status"))?.[1] ?? "";
        assert.match(advice, /keep/i);
      }, WAIT_MS);
      await on(replica, /duck-coordinator reload( -\S+( [/\d]\S*\w)?)*/.exec(advice)?.[0] ?? "false");
    },
  },
  {
    name: "duckctl-without-local-coordinator",
    title: "duckctl without its coordinator",
    goal: UNDISTURBED,
    run: async () => {
      // The file of c1 lists no other coordinator.
      await on("c1", "systemctl stop duck-coordinator");
      assert.match(await outputOf("c1", "duckctl nodes list"), /^cache +10\.0\.0\.1:6379 +healthy/m);
      assert.match(await outputOf("c1", `${AS_USER} duckctl status`), /try: sudo duckctl/);
      await on(
        "c1",
        /(?<=Start it with: ).*/.exec(await outputOf("c1", "duck-coordinator status"))?.[0] ?? "false",
      );
      await on("c1", "systemctl is-active duck-coordinator; duck-coordinator reload; duck-agent reload");
      assert.match(await outputOf("c1", `${AS_USER} duckctl status`), /try: sudo duckctl/);
    },
  },
  {
    name: "journal-priority",
    title: "Logs as JSON and as text",
    goal: UNDISTURBED,
    run: async ({ installation, replica }) => {
      const warnings = async (pattern: RegExp): Promise<void> => {
        const since = (await on(replica, "date +@%s")).trim();
        await on(installation.proxy, "systemctl restart duck-coordinator");
        const journal = `${fromPage("journalctl -u 'duck-*' -p warning")} -o cat --since ${since}`;
        await eventually(async () => assert.match(await on(replica, journal), pattern), WAIT_MS);
        assert.doesNotMatch(await on(replica, journal), /"level":"info"|^\S+ info /m);
        await installation.untilHealthy();
      };
      await warnings(/^\{"level":"warn"/m);
      await on(replica, `echo ${fromPage("DUCK_LOG_FORMAT=text")} > ${fromPage("/etc/default/clusterduck")}`);
      await on(replica, fromPage("systemctl restart duck-coordinator duck-agent"));
      await installation.untilHealthy();
      await warnings(/^\S+ warn /m);
    },
  },
  {
    name: "started-as-root",
    title: "Coordinator started by hand as root",
    goal: UNDISTURBED,
    run: async ({ installation, replica }) => {
      const rootsFiles =
        "find /var/lib/clusterduck/coordinator /etc/clusterduck/tls/member* -user root ! -perm -o=r";
      for (const signal of ["TERM", "KILL"]) {
        await on(replica, `systemctl stop duck-coordinator; timeout -s ${signal} 8 duck-coordinator || true`);
        if (signal === "TERM") assert.equal(await on(replica, rootsFiles), "");
        await on(replica, "systemctl start duck-coordinator");
        assert.equal(await on(replica, rootsFiles), "");
        await installation.untilHealthy();
      }
    },
  },
  {
    name: "protected-mode",
    title: "New server without a password, restarted",
    goal: UNDISTURBED,
    run: async ({ installation }) => {
      await bootBlank("c4");
      await on(
        "c4",
        `apt-get update; apt-get install -y ./clusterduck_*.deb redis-server haproxy
        sed -i 's/^bind .*/bind 0.0.0.0/' /etc/redis/redis.conf; systemctl restart redis-server
        cp -r /usr/lib/clusterduck/redis-server.service.d /etc/systemd/system/; systemctl daemon-reload
        ${/^duck-agent join .*/m.exec(await installation.duckctl("agents add c4"))?.[0]} --node cache/6379`,
      );
      try {
        await eventually(
          async () => assert.match(await installation.duckctl("status"), /protected mode/),
          WAIT_MS,
        );
        assert.match(await outputOf("c4", "duckctl status"), /this host has only an agent/);
        const startedMs = performance.now();
        await on("c4", "systemctl restart redis-server");
        const seconds = (performance.now() - startedMs) / 1_000;
        assert.ok(seconds < 10, `The restart took ${seconds} s`);
        await on(
          "c4",
          `duck-agent setup --redis cache --yes; ${fromPage("duck-agent setup --haproxy edge")} --yes`,
        );
        await on(
          installation.proxy,
          `duckctl wait nodes cache ${ipOf("c4")}:6379 --for healthy --timeout 1m`,
        );
        return `restart in ${seconds.toFixed(1)} s`;
      } finally {
        await installation.duckctl("agents remove c4 --connected --yes");
        await lab(["erase", "c4"]);
      }
    },
  },
  {
    name: "rewrite-fails",
    title: "Switchover with a read-only /etc/redis",
    goal: SWITCHOVER,
    run: async ({ installation, replica }) => {
      await on(replica, "chown root:root /etc/redis; chmod 755 /etc/redis");
      try {
        await on(replica, `duckctl nodes promote cache ${ipOf(replica)}:6379`);
        await eventually(
          async () =>
            assert.match(await installation.duckctl("failovers check cache"), /REWRITE.* fail|fail.*REWRITE/),
          WAIT_MS,
        );
      } finally {
        await on(replica, "chown redis:redis /etc/redis; chmod 2770 /etc/redis");
      }
    },
  },
];
