/** Problems of a real etcd: each appears in the status, is resolved as its hint says, and clears. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes, X509Certificate } from "node:crypto";
import dns from "node:dns";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { once } from "node:events";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";

import { put } from "../../coordinator/log/etcd/client/operations.js";
import { atEnd } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { openClient, startEtcd } from "../support/etcd-fixture.js";
import { faultyProxy } from "../support/etcd-proxy.js";
import type { EtcdOptions } from "../support/etcd-tier.js";
import { problemAppears, problemClears, runHint } from "../support/follow-hint.js";
import type { ShownProblem } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { inProcess } from "../support/in-process-member.js";
import { runProgram } from "../support/program.js";
import { createTlsTier, DAY_MS } from "../support/tls.js";
import { until } from "../support/until.js";

type Scene = Awaited<ReturnType<typeof startScene>>;
type Case = (scene: Scene, t: TestContext) => Promise<void>;

const SMALL_QUOTA = ["--quota-backend-bytes", "2000000", "--backend-batch-limit", "1"];

const CASES: Readonly<Record<string, Case>> = {
  "etcd is stopped": async ({ start, member, follow, etcdctl }) => {
    await start();
    await member.kill();
    await follow(/ECONNREFUSED/, /^Start etcd/, async (hint) => {
      member.start();
      await etcdctl(hint);
    });
  },

  "etcd hangs": async ({ start, member, follow, etcdctl }) => {
    await start();
    member.signal("SIGSTOP");
    await follow(/is unreachable/, /repair its network or disk/, async (hint) => {
      member.signal("SIGCONT");
      await etcdctl(hint);
    });
  },

  "authentication is enabled": async ({ start, addUser, admin, follow, configure }) => {
    await start();
    const { user } = await addUser();
    await admin("auth/enable");
    await follow(/user name is empty/, /etcd\.user and password_file/, (hint) =>
      configure(hint, { user: user.name, password_file: user.passwordFile }),
    );
  },

  "a client certificate names the user, who then loses the permission": async (scene, t) => {
    const { start, enableAuth, restartEtcd, member, addUser, admin, revoke, follow, configure, etcdctl } =
      scene;
    const authority = createAuthority();
    atEnd(t, () => authority.remove());
    const [server, client] = [authority.issue(["IP:127.0.0.1"]), authority.issue(["DNS:duck.test"])];
    const USER = new X509Certificate(client.cert).subject.replace("CN=", "");
    await addUser(USER);
    // The plain port stays open, for the coordinator's first configuration and for the administrator.
    const secure = `127.0.0.1:${await freePort()}`;
    await restartEtcd(
      ...["--listen-client-urls", `http://${member.endpoint},https://${secure}`, "--client-cert-auth"],
      ...[
        "--cert-file",
        server.certFile,
        "--key-file",
        server.keyFile,
        "--trusted-ca-file",
        authority.caFile,
      ],
    );
    await start();
    await enableAuth();
    await follow(/user name is empty/, /client certificate whose common name is an etcd user/, (hint) =>
      configure(hint, {
        endpoints: [secure],
        tls: { ca: authority.caFile, cert: client.certFile, key: client.keyFile },
      }),
    );

    await revoke();
    await admin("auth/user/revoke", { name: USER, role: "duck" });
    await follow(/permission denied/, /^Give the etcd user named in the client certificate/, (hint) =>
      etcdctl(hint, { ROLE: "duck", USER }),
    );
  },

  "the only member is corrupt, and is restored from a backup": async (scene) => {
    const { member, folder, of, admin, configure, restartEtcd, settled, duckctl, follow, etcdctl } = scene;
    const [backup, restored, FILE] = [
      join(folder, "etcd-backup"),
      join(folder, "etcd"),
      join(folder, "state.snap"),
    ];
    const term = async () => Number(JSON.parse(await succeed(scene, "status", "-o", "json")).term);
    // A process, because the coordinator is expected to exit.
    const coordinator = of("c1");
    const start = () => coordinator.start().then(() => settled());
    const stop = () => (coordinator.program().signal("SIGTERM"), coordinator.program().ended);
    await configure("", {});
    await start();
    await succeed(scene, "nodes", "add", "web", "127.0.0.1:100");
    await etcdctl(`\`etcdctl snapshot save ${backup}\``);
    // Terms derive from revisions, so this term is beyond what the backup leads to.
    for (let count = 0; count < 50; count++) await member.put("other", "");
    await stop();
    await start();
    await succeed(scene, "nodes", "add", "web", "127.0.0.1:200");
    const lastTerm = await term();
    const [, ID = "", URL = ""] =
      /^(\w+), started, e0, (\S+),/m.exec(await etcdctl("`etcdctl member list`")) ?? [];
    await admin("maintenance/alarm", {
      action: "ACTIVATE",
      alarm: "CORRUPT",
      memberID: `${BigInt(`0x${ID}`)}`,
    });

    await follow(
      /corrupt cluster/,
      /restore etcd from a backup, which loses .* coordinators then exit/,
      async (hint) => {
        await etcdctl(
          `\`etcdctl snapshot restore ${backup} --data-dir ${restored} --name e0 --initial-cluster e0=${URL} --initial-advertise-peer-urls ${URL}\``,
        );
        await restartEtcd("--data-dir", restored);
        await coordinator.program().event((line) => JSON.stringify(line).includes("restored from a backup"));
        assert.notEqual(await coordinator.program().ended, 0);
        await start();
        assert.ok((await term()) < lastTerm, "a restart alone leaves a term that agents reject");
        await runHint(scene, hint, {
          fill: { FILE },
          run: async (_, args) => {
            await stop();
            const program = runProgram("duck-coordinator", [...args, "--yes", "-c", coordinator.file]);
            return { code: (await program.ended) ?? 1, out: "", err: program.text() };
          },
        });
        await start();
      },
    );

    assert.ok((await term()) > lastTerm);
    assert.deepEqual((await duckctl("nodes", "list", "web")).out.match(/:[12]00\b/g), [":100"]);
  },

  "the password has changed": async ({ startAsUser, admin, follow }) => {
    await startAsUser();
    await admin("auth/user/changepw", { name: "duck", password: "second" });
    await follow(/authentication failed/, /contains its password/, (hint) =>
      writeFileSync(pathIn(hint), "second"),
    );
  },

  "the password file is missing": async ({ startAsUser, restartEtcd, follow }) => {
    rmSync(await startAsUser());
    await restartEtcd();
    await follow(/Cannot read password_file/, /^Write the password of the etcd user "duck"/, (hint) =>
      writeFileSync(pathIn(hint), "first"),
    );
  },

  "the role has lost its permission": async ({ startAsUser, revoke, follow, etcdctl }) => {
    await startAsUser();
    await revoke();
    await follow(/permission denied/, /^Give/, (hint) => etcdctl(hint, { ROLE: "duck" }));
  },

  "the user has lost its role": async ({ startAsUser, admin, follow, etcdctl }) => {
    await startAsUser();
    await admin("auth/user/revoke", { name: "duck", role: "duck" });
    await follow(/permission denied/, /^Give/, (hint) => etcdctl(hint, { ROLE: "duck" }));
  },

  "tokens expire before they are used": async ({ startAsUser, folder, restartEtcd, follow }) => {
    await startAsUser();
    writeFileSync(join(folder, "jwt"), "secret");
    const tokens = (ttl: string) => `jwt,priv-key=${join(folder, "jwt")},sign-method=HS256,ttl=${ttl}`;
    await restartEtcd("--auth-token", tokens("-1h"));
    await follow(/invalid auth token/, /same --auth-token/, (hint) =>
      restartEtcd(flagIn(hint), tokens("1h")),
    );
  },

  "etcd has turned TLS on, and then off": async (scene, t) => {
    const { start, serveTls, restartEtcd, follow, configure } = scene;
    const files = await (await newCa(t)).issue("member", "etcd");
    await start();
    await serveTls(files);
    await follow(/closed|reset/, /requires TLS, set coordinator\.store\.etcd\.tls/, (hint) =>
      configure(hint, { tls: { ca: files.ca } }),
    );
    await restartEtcd();
    await follow(/is unreachable/, /remove coordinator\.store\.etcd\.tls/, (hint) =>
      configure(hint, { tls: undefined }),
    );
  },

  "etcd requires a client certificate": async ({ startWithTls, serveTls, follow, configure }) => {
    const { ca, files } = await startWithTls();
    await serveTls(files, "--client-cert-auth", "--trusted-ca-file", files.ca);
    await follow(/is unreachable/, /client certificate.* coordinator\.store\.etcd\.tls/, async (hint) =>
      configure(hint, { tls: await ca.issue("client", "duck") }),
    );
  },

  "etcd's certificate is from another CA": async ({ startWithTls, serveTls, follow, configure }, t) => {
    await startWithTls();
    const files = await (await newCa(t)).issue("member", "etcd");
    await serveTls(files);
    await follow(/certificate/, /^Set coordinator\.store\.etcd\.tls\.ca/, (hint) =>
      configure(hint, { tls: { ca: files.ca } }),
    );
  },

  "the CA file is missing": async ({ startWithTls, serveTls, follow }) => {
    const { ca, files } = await startWithTls();
    rmSync(files.ca);
    await serveTls(files);
    await follow(/cannot be used/, /^Restore/, (hint) => writeFileSync(pathIn(hint), ca.ca));
  },

  ...Object.fromEntries(
    (
      [
        ["has expired", { wallMs: Date.now() - 2 * DAY_MS }, /expired/, /^Renew etcd's/],
        ["is not valid yet", { wallMs: Date.now() + DAY_MS }, /not yet valid/, /clock.* certificate again/],
        [
          "is for another host",
          { hosts: ["etcd.test"] },
          /certificate/,
          /^Add .* to etcd's server certificate/,
        ],
      ] as const
    ).map(([name, options, message, hint]): [string, Case] => [
      `etcd's certificate ${name}`,
      async ({ startWithTls, serveTls, follow }) => {
        const { ca, files } = await startWithTls();
        await serveTls(await ca.issue("member", "etcd", options));
        await follow(message, hint, () => serveTls(files));
      },
    ]),
  ),

  "another server has etcd's port": async ({ start, member, follow, configure, moveEtcd }, t) => {
    await start();
    const endpoint = await moveEtcd();
    const server = createServer().listen(Number(member.endpoint.split(":")[1]), "127.0.0.1");
    atEnd(t, () => server.close());
    await once(server, "listening");
    await follow(/is unreachable/, /^Set coordinator\.store\.etcd\.endpoints/, (hint) =>
      configure(hint, { endpoints: [endpoint] }),
    );
  },

  "etcd's name is not known": async ({ start, member, restartEtcd, follow, configure }, t) => {
    let name: string | null = "127.0.0.1";
    const { lookup } = dns;
    t.mock.method(
      dns,
      "lookup",
      (host: string, ...rest: [dns.LookupAllOptions, (error: unknown) => void]) => {
        if (host !== "etcd.test") return lookup(host, ...rest);
        if (name !== null) return lookup(name, ...rest);
        setImmediate(rest[1], Object.assign(new Error("getaddrinfo ENOTFOUND"), { code: "ENOTFOUND" }));
      },
    );
    await start({ endpoints: [member.endpoint.replace(name, "etcd.test")] });
    name = null;
    await restartEtcd();
    await follow(/etcd\.test/, /correct coordinator\.store\.etcd\.endpoints/, (hint) =>
      configure(hint, { endpoints: [member.endpoint] }),
    );
  },

  ...Object.fromEntries(
    (
      [
        ["--max-txn-ops", "2", /too many operations/],
        ["--max-request-bytes", "1000", /too large/],
      ] as const
    ).map(([flag, limit, message]): [string, Case] => [
      `${flag} is too low`,
      async ({ start, restartEtcd, duckctl, folder, follow }) => {
        await start();
        await restartEtcd(flag, limit);
        const file = join(folder, "large.yaml");
        writeFileSync(
          file,
          `clusters: {web: {type: tcp}, more: {type: tcp}} # ${randomBytes(2_000).toString("hex")}`,
        );
        assert.notEqual((await duckctl("config", "apply", file, "--yes")).code, 0);
        // The operator reads the error before asking for the status.
        await delay(4_000);
        await follow(message, /^Raise/, (hint) => restartEtcd(flagIn(hint), /\d+/.exec(hint)?.[0] ?? ""));
        await succeed({ duckctl }, "config", "apply", file, "--yes");
      },
    ]),
  ),

  "etcd is overloaded": async ({ start, member, follow }, t) => {
    const proxy = await faultyProxy(t, member.endpoint);
    await start({ endpoints: [proxy.address] });
    proxy.errorFor = () => "etcdserver: too many requests";
    await follow(/too many requests/, /load from its other clients/, () => (proxy.errorFor = () => null));
  },

  "compaction is denied": async ({ start, member, follow, configure }, t) => {
    const proxy = await faultyProxy(t, member.endpoint);
    proxy.errorFor = (request) => (request.includes("/Compact") ? "etcdserver: permission denied" : null);
    await start({ endpoints: [proxy.address] });
    await follow(/only root to compact/, /etcd\.compact to false/, async (hint) => {
      await member.kill();
      member.start([flagIn(hint)]);
      await configure(hint, { endpoints: [member.endpoint], compact: false });
    });
  },

  ...Object.fromEntries(
    [/of its quota/, /space exceeded/].flatMap((message) =>
      ["a higher quota", "compaction"].map((choice): [string, Case] => [
        `"${message.source}" ends with ${choice}`,
        async ({ start, config, restartEtcd, follow, etcdctl }, t) => {
          await restartEtcd(...SMALL_QUOTA);
          const client = openClient(t, config);
          const write = (bytes: number) =>
            client.transact({ success: [put(Buffer.from("other"), randomBytes(bytes))] });
          await until(() => write(1).catch(() => null), "etcd's restart");
          while ((await client.status()).dbSize < 1_620_000n) await write(20_000);
          await start();
          if (message.test("space exceeded")) await assert.rejects(write(1_000_000));
          await follow(message, /^Restart etcd .* Or delete/, async (hint) => {
            if (choice === "compaction") return etcdctl(hint);
            await restartEtcd(flagIn(hint), "8000000");
            await etcdctl(hint.replace(/Or delete.*?(?=In both|$)/, ""));
          });
        },
      ]),
    ),
  ),
};

longTest("the problems of etcd clear when their hints are followed", { concurrency: 13 }, async (t) => {
  const corrupt = t.test("a member is corrupt", async (sub) => {
    const { etcd, member, admin, start, follow, etcdctl, folder } = await startScene(sub, { size: 3 });
    const intact = etcd.endpoints.slice(1);
    await start();
    const listed = await etcdctl("`etcdctl member list`");
    const [, ID = "", URL = ""] = /^(\w+), started, e0, (\S+),/m.exec(listed) ?? [];
    await admin("maintenance/alarm", {
      action: "ACTIVATE",
      alarm: "CORRUPT",
      memberID: `${BigInt(`0x${ID}`)}`,
    });

    await follow(/corrupt cluster/, /deletes its copy.* Otherwise restore/, async (hint) => {
      const [find = "", replace = "", disarm = ""] = hint.split(/If a majority|start it with an empty data/);
      assert.match(await etcdctl(find), new RegExp(`${BigInt(`0x${ID}`)} alarm:CORRUPT`));
      await etcdctl(replace, { ID, URL, NAME: member.name }, intact);
      await member.kill();
      member.start(["--data-dir", join(folder, "empty"), "--initial-cluster-state", "existing"]);
      await etcdctl(disarm);
    });
  });
  await Promise.all([
    corrupt,
    ...Object.entries(CASES).map(([name, run]) =>
      t.test(name, async (sub) => run(await startScene(sub), sub)),
    ),
  ]);
});

/** An etcd, and a coordinator that is not started yet. */
async function startScene(t: TestContext, options: EtcdOptions = {}) {
  const fixture = await startEtcd(t, { heartbeatMs: 50, electionMs: 500, ...options });
  const { endpoints, members } = fixture.etcd;
  const [member = assert.fail()] = members;
  const yaml = "clusters: {web: {type: tcp, pass_without_checks: true}}";
  const tier = await startCoordinatorTier(t, {
    size: 1,
    isStarted: false,
    yaml,
    coordinator: () => ", STORE",
  });
  const coordinator = inProcess(t, tier.of("c1"));
  const template = readFileSync(coordinator.file, "utf8");
  let settings: object = { endpoints };
  const edit = (changes: object): void => {
    settings = { ...settings, ...changes };
    writeFileSync(
      coordinator.file,
      template.replace("STORE", `store: ${JSON.stringify({ etcd: settings })}`),
    );
  };
  const start = async (changes: object = {}): Promise<void> => {
    edit(changes);
    await coordinator.restart();
    await tier.settled();
  };
  const restartEtcd = async (...flags: readonly string[]): Promise<void> => {
    await member.kill();
    member.start(flags);
  };
  const listenOn = (url: string) => ["--listen-client-urls", url, "--advertise-client-urls", url];
  const serveTls = ({ cert, key }: { cert: string; key: string }, ...flags: readonly string[]) =>
    restartEtcd(...listenOn(`https://${member.endpoint}`), "--cert-file", cert, "--key-file", key, ...flags);
  let login: readonly string[] = [];
  const enableAuth = async (): Promise<void> => {
    await fixture.admin("auth/enable");
    login = ["--user", "root:root"];
  };
  let nodes = 0;
  return {
    ...fixture,
    ...tier,
    member,
    start,
    restartEtcd,
    serveTls,
    enableAuth,
    /** Returns the password file. */
    startAsUser: async (): Promise<string> => {
      const { user } = await fixture.addUser();
      await enableAuth();
      await start({ user: user.name, password_file: user.passwordFile });
      return user.passwordFile;
    },
    startWithTls: async () => {
      const ca = await newCa(t);
      const files = await ca.issue("member", "etcd");
      await serveTls(files);
      await start({ tls: { ca: files.ca } });
      return { ca, files };
    },
    moveEtcd: async (): Promise<string> => {
      const endpoint = `127.0.0.1:${await freePort()}`;
      await restartEtcd(...listenOn(`http://${endpoint}`));
      return endpoint;
    },
    /** Edits `coordinator.store.etcd`, and restarts the coordinator only if the hint says so. */
    configure: async (hint: string, changes: object): Promise<void> => {
      edit(changes);
      if (hint.includes("restart the coordinator")) await coordinator.restart();
    },
    /** Runs the etcdctl commands in a text. Each is repeated until it succeeds, because etcd may be starting. */
    etcdctl: async (
      text: string,
      fill: Record<string, string> = {},
      servers = endpoints,
    ): Promise<string> => {
      let output = "";
      for (const [command] of text.matchAll(/(?<=`etcdctl )[^`]+/g)) {
        const values: typeof fill = { ...fill, REVISION: /"revision":(\d+)/.exec(output)?.[1] ?? "" };
        const args = [
          ...login,
          "--endpoints",
          servers.join(),
          ...command.split(" ").map((word) => values[word] ?? word),
        ];
        let failure: unknown;
        const run = () =>
          promisify(execFile)("etcdctl", args).catch((thrown: unknown) => ((failure = thrown), null));
        output += (await until(run, () => String(failure))).stdout;
      }
      return output;
    },
    /** Waits for the problem with this hint, acts on it, and expects no problems and a coordinator that commits. */
    follow: async (message: RegExp, hint: RegExp, act: (hint: string) => unknown): Promise<void> => {
      let last: ShownProblem;
      const shown = await until(
        async () => {
          last = await problemAppears(tier, message);
          return hint.test(last.hint) && last;
        },
        () => `${String(hint)} in ${JSON.stringify(last)}`,
      );
      await act(shown.hint);
      await problemClears(tier);
      await succeed(tier, "nodes", "add", "web", `127.0.0.1:${++nodes}`);
    },
  };
}

async function newCa(t: TestContext) {
  const ca = await createTlsTier();
  atEnd(t, () => ca.remove());
  return ca;
}

function pathIn(hint: string): string {
  return /"(\/[^"]+)"/.exec(hint)?.[1] ?? assert.fail(hint);
}

function flagIn(hint: string): string {
  return /--[\w=-]+/.exec(hint)?.[0] ?? assert.fail(hint);
}
