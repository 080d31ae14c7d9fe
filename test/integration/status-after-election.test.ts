/** A new leader shows the problems that persist, and says what it does not know yet. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd } from "../support/at-end.js";
import { STABLE_LEADER, startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import {
  commandsIn,
  followHint,
  problemAppears,
  problemClears,
  runHint,
  shownProblems,
} from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { startProblemTier } from "../support/problem-tier.js";
import { runProgram } from "../support/program.js";
import { start } from "../support/readiness.js";
import { startTestAgent } from "../support/test-agent.js";

/** The long timeout makes the leader's warm-up outlast the test. */
const CHECKS = "health_checks: [{type: http, every: 100ms, timeout: 1m}]";

longTest("an election hides no problem, and causes no error", async (t) => {
  const web = await startNode(t);
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters: {web: {type: http, nodes: ["${web.addr}"], ${CHECKS}}}
balancers: {list: {type: template, deliver: agents, clusters: [web], template: "text"}}`,
    raft: () => STABLE_LEADER,
  });
  const elect = async () => {
    const leader = await tier.leader();
    const next = tier.members.find((each) => each !== leader) ?? assert.fail();
    await succeed(tier, "coordinators", "transfer-leader", next.id);
    return (...args: readonly string[]) => tier.ask(next.id, ...args);
  };
  const [file, broken] = [join(tier.folder, "agent.yaml"), join(tier.folder, "broken")];
  const reload = { command: `test ! -e ${broken} || { sleep 1; exit 1; }` };
  const proxies = { list: { type: "template", path: join(tier.folder, "list"), reload } };
  const coordinators = tier.members.map(({ grpc }) => grpc);
  const settings = { id: "lb", state_dir: "agent", coordinators, proxies, dns: false, http: false };
  writeFileSync(file, JSON.stringify({ agent: settings }));
  await tier.settled();
  const agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => agent.kill());
  for (const { grpc } of tier.members)
    await agent.event((line) => line.event === "stream.connected" && JSON.stringify(line).includes(grpc));
  await succeed(tier, "wait", "balancers", "--timeout", "1m");
  await problemClears(tier);

  const routine = await (await elect())("status", "--check");
  assert.equal(routine.code, 0, routine.out);
  assert.match(routine.out, /^The only node is healthy/);
  await problemClears(tier);

  web.status = 503;
  const { hint } = await problemAppears(tier, /^node web.*Health checks fail: .*503/);
  const failing = (await (await elect())("status")).out;
  assert.match(failing, /^1 of 1 node is not confirmed as healthy[^]*Health checks fail: .*503/);
  assert.match(await runHint(tier, hint), /503/);
  web.status = 200;
  await problemClears(tier);

  writeFileSync(broken, "");
  await tier.duckctl("balancers", "reload", "list");
  await problemAppears(tier, /list at lb: failed/);
  const { id, file: ownFile } = await tier.leader();
  writeFileSync(ownFile, readFileSync(ownFile, "utf8").replace("type: http", "type: htpt"));
  await problemAppears(tier, /htpt/);
  const { out } = await (await elect())("status");
  assert.match(out, /list at lb: failed/);
  assert.match(out, new RegExp(`htpt|waiting for a report from .*${id}`));
  await problemClears(tier, /waiting for a report/);
  await problemAppears(tier, /htpt/);
});

longTest("a restarted coordinator claims no health before a node or an agent has reported", async (t) => {
  const web = await startNode(t);
  const tier = await startProblemTier(t, `clusters: {web: {type: http, nodes: ["${web.addr}"], ${CHECKS}}}`);
  const stopAgent = startTestAgent(t, tier, "agent: {id: host}");
  await tier.eventually(["agents", "list"], ({ out }) => /host +connected/.test(out));
  await problemClears(tier);

  web.status = null;
  await Promise.all([stopAgent(), tier.restart()]);

  assert.match(
    (await shownProblems(tier))?.map(({ message }) => message).join() ?? "",
    /Waiting for health check results.*(waiting for a report from host|is disconnected)/,
  );
  assert.doesNotMatch(await succeed(tier, "status"), /is healthy/);
  startTestAgent(t, tier, "agent: {id: host}");
  await followHint(tier, /Waiting for health check results/, { after: web.respond });
  await problemClears(tier);
});

longTest("nodes that fail during the warm-up are shown with their own causes", async (t) => {
  const [one, two] = [await startNode(t), await startNode(t)];
  const nodes = JSON.stringify([one.addr, two.addr]);
  const tier = await startProblemTier(t, `clusters: {web: {type: http, nodes: ${nodes}, ${CHECKS}}}`);
  await tier.eventually(["nodes", "list"], ({ out }) => out.match(/ healthy /g)?.length === 2);

  [one.status, two.status] = [500, 503];
  await tier.restart();

  await problemAppears(tier, new RegExp(`${one.addr}: Health checks fail: .*500`));
  await problemAppears(tier, new RegExp(`${two.addr}: Health checks fail: .*503`));
});

longTest("a new leader does not hide that a cluster cannot fail over", async (t) => {
  const server = await start(t);
  const cache = `{type: redis, failover: auto, nodes: ["${server.addr}"], health_checks: [{type: info, require_role: primary, every: 100ms, timeout: 5s}]}`;
  const tier = await startProblemTier(t, `clusters: {cache: ${cache}}`, true);
  await problemAppears(tier, /is the only node/);

  await server.kill("SIGSTOP");
  await tier.restart();

  // Until the server has responded, the new leader cannot finish its check.
  const { hint } = await problemAppears(tier, /has not checked yet whether cache can fail over/);
  await server.kill("SIGCONT");
  const [, ...args] = commandsIn(hint)[0]?.split(" ") ?? [];
  assert.match((await tier.duckctl(...args)).out, /is the only node/);
  await problemClears(tier, /has not checked yet/);
  await problemAppears(tier, /is the only node/);
});

/** A web server that responds with `status`. While that is null, it leaves requests open until `respond`. */
async function startNode(t: TestContext) {
  const port = await freePort();
  const waiting: (() => void)[] = [];
  const node = {
    addr: `127.0.0.1:${port}`,
    status: 200 as number | null,
    respond: (): void => {
      node.status = 200;
      for (const end of waiting) end();
    },
  };
  const server = createServer((_request, response) => {
    if (node.status === null) waiting.push(() => response.end());
    else response.writeHead(node.status).end();
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  atEnd(t, () => void server.close().closeAllConnections());
  return node;
}
