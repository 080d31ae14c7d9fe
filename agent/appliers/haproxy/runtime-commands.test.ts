import assert from "node:assert/strict";
import { test } from "node:test";

import { disableRemoved, planRemovals, planRuntime } from "./runtime-commands.js";
import { parseStaleAgentDown, parseServersState } from "./runtime-state.js";
import { parseHaproxyConfig } from "./config-parser.js";

const HEADER =
  "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_iweight srv_time_since_last_change srv_check_status srv_check_result srv_check_health srv_check_state srv_agent_state bk_f_forced_id srv_f_forced_id srv_fqdn srv_port srvrecord srv_use_ssl srv_check_port srv_check_addr srv_agent_addr srv_agent_port";

function running(...rows: readonly string[]) {
  return {
    worker: "1@1",
    marker: "",
    isNewerThanFile: false as const,
    servers: parseServersState([HEADER, ...rows, ""].join("\n")),
    staleAgentDown: new Set<string>(),
  };
}

function row(name: string, admin: number, weight: number, initial: number, port = 80): string {
  return `3 web 1 ${name} 10.0.0.1 2 ${admin} ${weight} ${initial} 9 1 0 2 0 0 0 0 - ${port} - 0 0 - - 0`;
}

/** A row from HAProxy 2.6 for a server whose agent check reported "down". */
function agentRow(name: string, admin: number): string {
  return `3 web 1 ${name} 10.0.0.1 0 ${admin} 1 1 9 1 0 2 0 22 0 0 - 80 - 0 0 - - 5557`;
}

function wanted(...lines: readonly string[]) {
  return parseHaproxyConfig(["backend web", ...lines].join("\n"), "all").servers;
}

test("states and weights that differ become commands, removals first", () => {
  const servers = wanted(
    "server back 10.0.0.1:80 weight 7",
    "server out 10.0.0.1:80 disabled",
    "server drained 10.0.0.1:80 weight 0",
    "server same 10.0.0.1:80 weight 3 # weight 9 disabled",
  );

  const plan = planRuntime(
    servers,
    running(row("back", 5, 1, 1), row("out", 0, 1, 1), row("drained", 0, 5, 5), row("same", 4, 3, 3)),
  );

  assert.deepEqual(plan, {
    commands: [
      "set server web/out state maint",
      "set server web/drained weight 0",
      "set server web/back weight 7",
      "set server web/back state ready",
    ],
    reloadReasons: [],
  });
});

test('a "down" from the agent check is left alone, and is cleared when the server returns to rotation', () => {
  const servers = wanted("server fallen 10.0.0.1:80", "server returning 10.0.0.1:80");

  const plan = planRuntime(servers, running(agentRow("fallen", 0), agentRow("returning", 1)));

  assert.deepEqual(plan, {
    commands: ["set server web/returning state ready", "set server web/returning agent up"],
    reloadReasons: [],
  });
});

test("a drain is undone, unless it may come from the agent check of another program", () => {
  const servers = wanted(
    "server plain 10.0.0.1:80",
    "server ours 10.0.0.1:80 agent-check agent-send web/10.0.0.1:80\\n",
    "server theirs 10.0.0.1:80 agent-check",
  );

  const plan = planRuntime(
    servers,
    running(row("plain", 8, 1, 1), agentRow("ours", 8), agentRow("theirs", 8)),
  );

  assert.deepEqual(
    plan.commands.filter((command) => command.endsWith("ready")),
    ["set server web/plain state ready", "set server web/ours state ready"],
  );
});

test("a server that an agent marked down before becoming unreachable is marked up again", () => {
  // Output of HAProxy 2.6, truncated after the last relevant column.
  const text = `# pxname,svname,qcur,qmax,scur,smax,slim,stot,bin,bout,dreq,dresp,ereq,econ,eresp,wretr,wredis,status,weight,act,bck,chkfail,chkdown,lastchg,downtime,qlimit,pid,iid,sid,throttle,lbtot,tracked,type,rate,rate_lim,rate_max,check_status,check_code,check_duration,hrsp_1xx,hrsp_2xx,hrsp_3xx,hrsp_4xx,hrsp_5xx,hrsp_other,hanafail,req_rate,req_rate_max,req_tot,cli_abrt,srv_abrt,comp_in,comp_out,comp_byp,comp_rsp,lastsess,last_chk,last_agt,qtime,ctime,rtime,ttime,agent_status
web,gone,0,0,0,0,,0,0,0,,0,,0,0,0,0,DOWN (agent),1,1,0,,,0,,,1,3,1,,0,,2,0,,0,,,,0,0,0,0,0,0,,,,0,0,0,,,,,-1,"a, ""b"", c",Connection refused,0,0,0,0,* L4CON
web,there,0,0,0,0,,0,0,0,,0,,0,0,0,0,DOWN (agent),1,1,0,,,0,,,1,3,1,,0,,2,0,,0,,,,0,0,0,0,0,0,,,,0,0,0,,,,,-1,,via agent : down,0,0,0,0,L7STS
web,up,0,0,0,0,,0,0,0,,0,,0,0,0,0,no check,1,1,0,,,0,,,1,3,1,,0,,2,0,,0,,,,0,0,0,0,0,0,,,,0,0,0,,,,,-1,,Connection refused,0,0,0,0,L4CON

`;

  const staleAgentDown = new Set(parseStaleAgentDown(text));
  const plan = planRuntime(wanted("server gone 10.0.0.1:80"), {
    ...running(agentRow("gone", 0)),
    staleAgentDown,
  });

  assert.deepEqual([...staleAgentDown], ["web/gone"]);
  assert.deepEqual(plan.commands, ["set server web/gone agent up"]);
});

test("a difference that no command can fix is reported as an obstacle", () => {
  const servers = wanted("server gone 10.0.0.1:80", "server moved 10.0.0.1:81", "server zero 10.0.0.1:80");

  const plan = planRuntime(servers, running(row("moved", 0, 1, 1), row("zero", 0, 0, 0)));

  assert.deepEqual(plan.commands, []);
  assert.deepEqual(plan.reloadReasons, [
    "server web/gone is missing from the running HAProxy",
    "server web/moved has a different port in the running HAProxy",
    "server web/zero was started with weight 0",
  ]);
});

test("a server with a new IP address is updated, and its persistent connections are closed first", () => {
  const servers = wanted(
    "server v6 [0:0::1]:80",
    "server bound 10.0.0.2:80 on-marked-down shutdown-sessions",
    "server out 10.0.0.2:80 disabled on-marked-down shutdown-sessions",
  );

  const plan = planRuntime(servers, running(row("v6", 0, 1, 1), row("bound", 0, 1, 1), row("out", 1, 1, 1)));

  assert.deepEqual(plan, {
    commands: [
      "set server web/v6 addr ::1",
      "set server web/bound state maint",
      "set server web/bound addr 10.0.0.2",
      "set server web/bound state ready",
      "set server web/out addr 10.0.0.2",
    ],
    reloadReasons: [],
  });
});

test("the addresses of host names and Unix sockets are not compared", () => {
  const servers = wanted("server name host.example:80", "server unix unix@/run/x");

  const plan = planRuntime(servers, running(row("name", 0, 1, 1), row("unix", 0, 1, 1, 0)));

  assert.deepEqual(plan, { commands: [], reloadReasons: [] });
});

test("the structure ignores weight, disabled, IP address and the generation marker, and nothing else", () => {
  const structure = (text: string) => parseHaproxyConfig(text, "all").structure;
  const base = "global\n  setenv CD_GEN a\nbackend web\n  server a 10.0.0.1:80 weight 3 maxconn 5\n";

  assert.equal(
    structure(base.replace("weight 3", "weight 9 disabled").replace("CD_GEN a", "CD_GEN b")),
    structure(base),
  );
  assert.equal(structure(base.replace("10.0.0.1:80", "10.0.0.2:80")), structure(base));
  for (const [from, to] of [
    ["maxconn 5", "maxconn 6"],
    ["10.0.0.1:80", "10.0.0.1:81"],
    ["10.0.0.1:80", "a.example:80"],
    ["backend web", "backend api"],
    ["server a", "server b"],
  ] as const) {
    assert.notEqual(structure(base.replace(from, to)), structure(base));
  }
});

test("in marker mode only the lines between the markers are managed", () => {
  const text =
    "backend web\n  server mine 10.0.0.1:80 disabled\n  #<servers>\n  server ours 10.0.0.2:80 weight 0\n  #</servers>\n";

  const facts = parseHaproxyConfig(text, "markers");

  assert.deepEqual(
    facts.servers.map((server) => `${server.backend}/${server.name}`),
    ["web/ours"],
  );
  assert.notEqual(parseHaproxyConfig(text.replace(" disabled", ""), "markers").structure, facts.structure);
  assert.equal(parseHaproxyConfig(text.replace(" weight 0", ""), "markers").structure, facts.structure);
});

test("a removed HTTP server keeps its traffic until HAProxy has loaded a successor", () => {
  const successor = wanted("server new 10.0.0.1:80");
  const isDisabled = (parameters, next, ...rows) => {
    const { commands, removed } = planRemovals(next, wanted(`server old 10.0.0.1:80 ${parameters}`));
    return [...commands, ...disableRemoved(removed, next, running(row("old", 0, 1, 1), ...rows))].length > 0;
  };

  assert.equal(isDisabled("", successor), false);
  assert.equal(isDisabled("", successor, row("new", 5, 1, 1)), true);
  assert.equal(isDisabled("", []), true);
  assert.equal(isDisabled("on-marked-down shutdown-sessions", successor), true);
});

test("a return to rotation overrides HAProxy's last check, unless that could not reach the server", () => {
  const isMarkedUp = (checkStatus: number) => {
    const copy = `4 web:checked 1 a 10.0.0.1 0 0 1 1 9 ${checkStatus} 2 0 6 0 0 0 - 80 - 0 0 - - 0`;
    const { commands } = planRuntime(wanted("server a 10.0.0.1:80"), running(row("a", 1, 1, 1), copy));
    return commands.includes("set server web:checked/a health up");
  };
  const [timedOut, refused, badStatus] = [7, 8, 17];

  assert.deepEqual([timedOut, refused, badStatus].map(isMarkedUp), [false, true, true]);
});
