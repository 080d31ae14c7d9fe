import { shortGeneration } from "../../../common/display/balancer-text.js";
import { BalancerSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { BALANCER_LIST, BALANCER_STATS, perProxy } from "../../output/listings.js";
import { printList, printOne, printResult, isTableFormat } from "../../output/print.js";
import { balancerLines } from "./balancer-lines.js";
import { defineBootstrap } from "./balancer-bootstrap.js";
import { defineBalancerReload } from "./balancer-reload.js";
import type { CommandContext, DuckctlCommand } from "../command.js";
import { notFound } from "../print-named.js";
import type { CliSession } from "../../client/session.js";

/** `duckctl balancers`: inspects, reloads and rolls back load balancers. */
export function addBalancerCommands(balancers: DuckctlCommand, context: CommandContext): void {
  defineBootstrap(balancers.command("bootstrap"));

  balancers
    .listCommand("list load balancers and the state of each proxy")
    .argument("[balancer]")
    .sessionAction((session, name?: string) => printBalancers(session, BALANCER_LIST, name));

  balancers
    .command("get")
    .argument("<balancer>")
    .description("show a load balancer with its proxies and warnings")
    .sessionAction(async (session, name: string) => {
      const { io } = session;
      const balancer = await fetchBalancer(session, { name });
      const { type, clusters, wantedGeneration, warnings } = balancer;
      const lines = [
        `${name}: ${type} for ${clusters.join(", ")}, desired generation ${shortGeneration(wantedGeneration)}`,
        ...(balancer.proxies.length === 0
          ? ["no proxy runs this load balancer"]
          : balancerLines(balancer, io)),
        ...warnings.map((warning) => `warning: ${warning}`),
      ];
      printOne(session, BalancerSchema, balancer, name, () => `${lines.join("\n")}\n`);
    });

  defineBalancerReload(balancers.command("reload"), context);

  balancers
    .command("stats")
    .argument("[balancer]")
    .description("show connections, requests and errors of each proxy since its workers started")
    .sessionAction((session, name?: string) => printBalancers(session, BALANCER_STATS, name));

  balancers
    .command("rollback")
    .argument("<balancer>")
    .option("--undo", "cancel the rollback and apply the configured settings")
    .description("roll its proxies back to the previous settings, without changing the configuration")
    .sessionAction(async ({ control, call, io, format }, name: string, { undo }: { undo?: true }) => {
      const isUndone = undo === true;
      const response = await control.rollBackBalancer({ name, isUndone }, call);
      const revision = Number(response.revision);
      const change = isUndone ? "applying the settings of" : "rolling back to the settings before";
      const text = `load balancer ${name} is ${change} revision ${revision}`;
      printResult({ io, format }, { balancer: name, revision, isUndone }, name, text);
    });

  balancers
    .command("config")
    .argument("<balancer>")
    .option(
      "--diff <file>",
      "show how a clusterduck configuration file would change it; - for standard input",
    )
    .description("print the rendered proxy configuration")
    .sessionAction(async (session, name: string, { diff }: { diff?: string }) => {
      if (diff !== undefined) {
        const { printBalancerDiff } = await import("./balancer-diff.js");
        return printBalancerDiff(session, name, diff);
      }
      const balancer = await fetchBalancer(session, { name, withConfig: true });
      for (const warning of balancer.warnings) session.io.err(`warning: ${warning}\n`);
      printOne(session, BalancerSchema, balancer, balancer.name, () => balancer.config);
    });
}

/** @throws ClusterduckError NOT_FOUND */
async function fetchBalancer({ control, call }: CliSession, request: { name: string; withConfig?: true }) {
  const [balancer] = (await control.listBalancers(request, call)).balancers;
  if (balancer === undefined) throw notFound("balancer", request.name, []);
  return balancer;
}

/** A table has one row per proxy. The other formats have one entry per load balancer. */
async function printBalancers(session: CliSession, listing: typeof BALANCER_LIST, name = ""): Promise<void> {
  const { balancers } = await session.control.listBalancers({ name }, session.call);
  printList(session, listing, isTableFormat(session) ? perProxy(balancers) : balancers);
}
