import { resolve } from "node:path";

import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Option } from "commander";

import { configJsonSchema } from "../../common/config/json-schema.js";
import { parseConfigText } from "../../common/config/load.js";
import { formatWarnings } from "../../common/config/problems/problem.js";
import { attributeWarnings } from "../../common/config/problems/attribute-warnings.js";
import { checkWarnings } from "../../common/config/problems/check-warnings.js";
import {
  assertNoNewConflicts,
  sharedAddressWarnings,
} from "../../common/config/proxies/balancer-conflicts.js";
import { socketWarnings } from "../../common/config/problems/socket-warnings.js";
import { lineWarnings } from "../../common/config/proxies/lines/line-warnings.js";
import { trafficNotes } from "../../common/config/proxies/traffic-notes.js";
import { trafficWarnings } from "../../common/config/proxies/traffic-warnings.js";
import { ClusterduckError } from "../../common/errors.js";
import type { PlainObject } from "../../common/wire/plain.js";
import {
  CompareConfigsResponseSchema,
  ConfigRevisionSchema,
  GetConfigResponseSchema,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import { applyConfigInput, printPlan, printWarnings } from "./apply-config.js";
import { editText } from "../input/edit-text.js";
import { formatChange } from "../output/format-change.js";
import { fileLabel, readConfigArgument } from "../input/read-text.js";
import { EXIT } from "../../common/exit-code.js";
import { countOption } from "../input/options.js";
import {
  formatTimestamp,
  printData,
  printList,
  printOne,
  isTableFormat,
  printResult,
} from "../output/print.js";
import type { Listing } from "../output/print.js";
import type { CliSession } from "../client/session.js";
import type { CommandContext, DuckctlCommand } from "./command.js";
import { parseSince } from "./history/events.js";
import { DEFAULT_CONFIG_PATH } from "../../common/config/defaults.js";
import { optionalBigInt } from "../../common/wire/values.js";

/** `duckctl config`: validates, shows, compares and changes the configuration. */
export function addConfigCommands(config: DuckctlCommand, context: CommandContext): void {
  const { io } = context;
  const parseWhen = (text: string): When => parseSince(text, io.nowMs());

  config
    .command("validate")
    .argument("[file]", "the configuration file, or - for standard input", DEFAULT_CONFIG_PATH)
    .description("validate a configuration file and report all problems; needs no coordinator")
    .details("Also loads the plugins that the file names.")
    .action(async (file: string) => {
      const parsed = parseConfigText(await readConfigArgument(file, io), resolve(file), io.env);
      const { replicated } = parsed;
      assertNoNewConflicts(replicated);
      const { templateWarnings } = await import("../../common/template/template-warnings.js");
      const { validateFileModules } = await import("../../common/extension/validate-uses.js");
      const warnings = [
        ...formatWarnings(parsed, fileLabel(file)),
        ...attributeWarnings(replicated),
        ...checkWarnings(replicated),
        ...sharedAddressWarnings(replicated),
        ...socketWarnings(parsed),
        ...trafficWarnings(replicated),
        ...lineWarnings(replicated),
        ...templateWarnings(replicated),
        ...(await validateFileModules(parsed)),
      ];
      for (const warning of warnings) io.err(`warning: ${warning}\n`);
      for (const note of trafficNotes(replicated)) io.err(`note: ${note}\n`);
      printResult(config.output, { file, isValid: true, warnings }, file, `${file}: ok`);
    });

  config
    .command("schema")
    .description("print the JSON Schema of the configuration file, for editors")
    .action(() => {
      printData(io, config.output.format === "yaml" ? "yaml" : "json", configJsonSchema() as PlainObject);
    });

  config
    .command("show")
    .description("print the active configuration, with secrets masked")
    .option(
      "--at <revision-or-time>",
      "print an earlier revision: 4711, 2h (ago) or 2026-01-31T19:24:05Z",
      parseWhen,
    )
    .sessionAction(async (session, { at }: { at?: When }) => {
      const revision = at === undefined ? {} : { revision: await resolveRevision(session, at) };
      const response = await session.control.getConfig(revision, session.call);
      if (isTableFormat(session)) io.err(`# revision ${response.revision}, from ${response.source}\n`);
      printOne(session, GetConfigResponseSchema, response, String(response.revision), () => response.yaml);
    });

  config
    .command("history")
    .description("list configuration revisions with author and reason, newest first")
    .sessionAction(async (session) => {
      const { revisions } = await session.control.listConfigs({}, session.call);
      printList(session, REVISIONS, revisions);
    });

  config
    .command("diff")
    .argument("[file]", "a configuration file, or - for standard input")
    .description(
      "show what a file would change, or compare two revisions; exits with 1 if there are differences",
    )
    .option("--from <revision-or-time>", "the older revision (default: the one before --to)", parseWhen)
    .option("--to <revision-or-time>", "the newer revision (default: the active one)", parseWhen)
    .sessionAction(async (session, file: string | undefined, { from, to }: { from?: When; to?: When }) => {
      if (file !== undefined && (from !== undefined || to !== undefined))
        throw new ClusterduckError("INVALID_ARGUMENT", "Cannot combine a file with --from or --to");
      const hasChanges =
        file === undefined ? await diffRevisions(session, from, to) : await diffFile(session, file);
      if (hasChanges) context.exit(EXIT.failed);
    });

  config
    .command("apply")
    .argument("<file>", "a configuration file, or - for standard input")
    .option("--dry-run", "show the changes without applying them")
    .addOption(ifRevisionOption())
    .option("--reason <text>", REASON_HELP)
    .option("-y, --yes", "do not ask before removing a cluster, most of its nodes, or its primary")
    .description("replace the whole configuration atomically")
    .details(
      "Exits with code 2 if a large removal needs confirmation and there is no terminal, and with 6 if the configuration has changed meanwhile.",
    )
    .sessionAction(async (session, file: string, options: ApplyOptions) => {
      const yaml = await readConfigArgument(file, io);
      const { reason = "" } = options;
      await applyConfigInput(session, { yaml, fileName: fileLabel(file), reason }, settingsOf(options));
    });

  config
    .command("revert")
    .argument(
      "<revision-or-time>",
      "a revision from `config history`, or a time when it was active, such as 2h (ago)",
      parseWhen,
    )
    .option("--dry-run", "show the changes without applying them")
    .addOption(ifRevisionOption())
    .option("--reason <text>", REASON_HELP)
    .option("-y, --yes", "do not ask for confirmation")
    .description("apply an earlier configuration as a new revision")
    .details("The leader reads secret files and environment variables again.")
    .sessionAction(async (session, when: When, options: ApplyOptions) => {
      const { reason = "" } = options;
      const input = { revertTo: await resolveRevision(session, when), reason };
      await applyConfigInput(session, input, { ...settingsOf(options), alwaysPrompts: true });
    });

  config
    .command("edit")
    .option("--reason <text>", REASON_HELP)
    .description(
      "edit the configuration in $VISUAL or $EDITOR and apply the result; rejected edits are saved to a file",
    )
    .sessionAction((session, { reason }: { reason?: string }) => editConfig(session, reason));
}

const REASON_HELP = "a reason, recorded in the history and the audit log";

type ApplyOptions = {
  readonly dryRun?: true;
  readonly ifRevision?: number;
  readonly reason?: string;
  readonly yes?: true;
};

function ifRevisionOption(): Option {
  return countOption("--if-revision <revision>", "apply only if this is still the active revision", 0);
}

function settingsOf({ dryRun, ifRevision, yes }: ApplyOptions) {
  return { isDryRun: dryRun === true, ifRevision: optionalBigInt(ifRevision), isAgreed: yes === true };
}

/** Opens the configuration in an editor and applies the result. If that fails, the edited file is kept. */
export async function editConfig(session: CliSession, reason = ""): Promise<void> {
  const before = await session.control.getConfig({}, session.call);
  await editText(session.io, before.yaml, async (yaml) => {
    const settings = { isDryRun: false, ifRevision: before.revision, isAgreed: false };
    await applyConfigInput(session, { yaml, fileName: "", reason }, settings);
  });
}

/** Prints what applying the file would change. Like `diffRevisions`, returns whether there are differences. */
async function diffFile(session: CliSession, file: string): Promise<boolean> {
  const yaml = await readConfigArgument(file, session.io);
  const request = { yaml, fileName: fileLabel(file), isDryRun: true };
  const plan = await session.control.applyConfig(request, session.call);
  printWarnings(session, plan);
  printPlan(session, plan);
  return plan.changes.length > 0;
}

async function diffRevisions(session: CliSession, from?: When, to?: When): Promise<boolean> {
  const { control, call, io, format } = session;
  const request = {
    from: from && (await resolveRevision(session, from)),
    to: to && (await resolveRevision(session, to)),
  };
  const response = await control.compareConfigs(request, call);
  if (isTableFormat(session)) io.err(`# from revision ${response.from} to ${response.to}\n`);
  printOne({ io, format }, CompareConfigsResponseSchema, response, `${response.from} ${response.to}`, () =>
    response.changes.map((change) => formatChange(change, io)).join(""),
  );
  return response.changes.length > 0;
}

const REVISIONS: Listing<typeof ConfigRevisionSchema> = {
  schema: ConfigRevisionSchema,
  none: "There is no configuration yet",
  name: (each) => String(each.revision),
  columns: () => ({
    REVISION: (each) => String(each.revision),
    TIME: (each) => formatTimestamp(each.at),
    USER: (each) => each.by || "-",
    CHANGE: (each) => each.what || "-",
    REASON: (each) => each.why || "-",
  }),
};

/** Selects a configuration by its revision (`index`) or by a time at which it was active (`atMs`). */
type When = ReturnType<typeof parseSince>;

/** The given revision (a log index), or the one active at the given time. @throws ClusterduckError NOT_FOUND */
async function resolveRevision({ control, call }: CliSession, when: When): Promise<bigint> {
  if ("index" in when) return BigInt(when.index);
  const { revisions } = await control.listConfigs({}, call);
  const active = revisions.find(({ at }) => at !== undefined && timestampMs(at) <= when.atMs);
  if (active !== undefined) return active.revision;
  const time = new Date(when.atMs).toISOString();
  throw new ClusterduckError("NOT_FOUND", `The history has no configuration that was active at ${time}`, {
    hint: "duckctl config history",
  });
}
