/** Enforces the structure in docs/ARCHITECTURE.md: import direction, no cycles, no unreferenced files. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Visitor, parseSync } from "oxc-parser";
import { analyse } from "scslre";
import { groupBy } from "../common/group-by.js";
import { longTest } from "./support/effort.js";

const ROOT = fileURLToPath(new URL("..", import.meta.url));

/** Folder → folders it may import besides itself. The longest matching prefix counts. */
const MAY_IMPORT: Record<string, readonly string[]> = {
  proto: [],
  common: ["proto"],
  "agent/checks": ["common", "proto"],
  // nginx has no active checks, so its applier runs them.
  "agent/appliers": ["agent/checks", "common"],
  agent: ["common", "proto"],
  // A coordinator can run checks and update proxies itself.
  coordinator: ["agent/appliers", "agent/checks", "common", "proto"],
  "coordinator/web": ["common", "proto"],
  cli: ["common", "proto"],
};

/** The coordinator's folders. Each may import the ones listed before it. */
const COORDINATOR_LAYERS = [
  "coordinator/log/raft",
  "coordinator/log",
  "coordinator/state",
  "coordinator/replica",
  "coordinator/members",
  "coordinator/evidence",
  "coordinator/cluster-types",
  "coordinator/fleet",
  "coordinator/decide",
  "coordinator/decide/loop",
  "coordinator/render",
  "coordinator/deliver",
  "coordinator/triggers",
  "coordinator/measurements",
  "coordinator/api",
  "coordinator/offline",
  "coordinator/setup",
  "coordinator/main",
];
for (const [place, folder] of COORDINATOR_LAYERS.entries()) {
  MAY_IMPORT[folder] = [...COORDINATOR_LAYERS.slice(0, place), ...(MAY_IMPORT["coordinator"] ?? [])];
}

// It assembles the core, and offers it to the modules through coordinator/module.ts.
MAY_IMPORT["coordinator/main"] = [...(MAY_IMPORT["coordinator/main"] ?? []), "coordinator"];

const CORE = Object.keys(MAY_IMPORT);

/** Module → the other modules that it builds on. */
const MODULES: Readonly<Record<string, readonly string[]>> = {
  "modules/redis": [],
  "modules/discovery": [],
  "modules/containers": [],
  "modules/pools": [],
  "modules/restart": ["modules/redis"],
  "modules/kubernetes": ["modules/redis"],
};
for (const [module, others] of Object.entries(MODULES))
  MAY_IMPORT[module] = [
    ...others,
    ...CORE.filter((folder) => !["cli", "coordinator/main", "coordinator/web"].includes(folder)),
  ];
MAY_IMPORT["bin"] = Object.keys(MAY_IMPORT);

/** Only the composition root of `--dev` mode may import both the coordinator and the agent. */
const EXCEPTIONS: Readonly<Record<string, readonly string[]>> = { "coordinator/main/dev/": ["agent"] };

/** Pure folders get the time, randomness and I/O only through their arguments. */
const PURE = [
  "coordinator/log/raft/",
  "coordinator/state/",
  "coordinator/evidence/",
  "coordinator/cluster-types/",
  "coordinator/decide/",
  "coordinator/render/",
  "modules/redis/safety/",
  "common/redis/read-rule.ts",
  "common/redis/status.ts",
  "common/redis/role.ts",
  "common/redis/info-text.ts",
];
/** The loop that drives the pure decision code. It owns the clock and the streams. */
const IMPURE = ["coordinator/decide/loop/"];
/** Folders from which pure code may import values. From any other impure folder it may import only types. */
const PURE_MAY_IMPORT = /^(common(?!\/redis|\/triggers)|proto)\/|^coordinator\/(log\/raft|state)\//;
const PURE_BUILTINS = new Set(["node:assert", "node:assert/strict", "node:crypto"]);
const IMPURE_CALLS =
  /\b(Date\.now|new Date\(\)|Math\.random|setTimeout|setInterval|setImmediate|performance\.now|process\.)/;

type Import = {
  readonly from: string;
  readonly to: string;
  readonly isTypeOnly: boolean;
  readonly isLazy: boolean;
};

const sources = listSources(ROOT);
const imports = sources.flatMap(importsOf);

test("folders import only downwards", () => {
  const violations = imports
    .filter((each) => !isAllowed(each))
    .map((each) => `${each.from} imports ${each.to}`);

  assert.deepEqual(violations, []);
});

test("the core imports no module, not even a type", () => {
  const isCore = (file: string): boolean => CORE.includes(folderOf(file)) && !isTest(file);

  assert.ok(
    imports.some(({ to }) => to.startsWith("modules/")),
    "modules exist",
  );
  assert.deepEqual(
    imports.filter(({ from, to }) => isCore(from) && /^(modules|bin)\//.test(to)),
    [],
  );
});

test("modules import exactly those files of the daemons that docs/ARCHITECTURE.md lists", () => {
  const page = readFileSync(join(ROOT, "docs/ARCHITECTURE.md"), "utf8");
  const table = page.split("### What modules import\n")[1]?.split("\n#")[0] ?? "";
  const listed = [...table.matchAll(/^\| `([^`]+)`/gm)].map(([, file = ""]) => file);
  const ofModules = imports.filter(
    ({ from, to }) => from.startsWith("modules/") && !isTest(from) && /^(agent|coordinator)\//.test(to),
  );

  assert.deepEqual(
    ofModules.flatMap(({ from, to }) => (listed.includes(to) ? [] : `${from} imports ${to}`)),
    [],
    "pass it through the module's context, or move it to common/ or into the module",
  );
  assert.deepEqual(
    listed.filter((file) => !ofModules.some(({ to }) => to === file)),
    [],
    "no module imports these files: remove them from the list",
  );
  const reExport = /^export (type )?(\*|\{)/m;
  assert.deepEqual(
    listed.filter((file) => reExport.test(readFileSync(join(ROOT, file), "utf8"))),
    [],
    "a re-export offers another file under a listed name",
  );
});

test("the lists of modules load only declarations: of the modules, their subcommands and their metrics", () => {
  const loaded = new Set(["bin/src/agent-modules.ts", "bin/src/coordinator-modules.ts"]);
  for (const file of loaded)
    for (const { from, to, isTypeOnly, isLazy } of imports)
      if (from === file && !isTypeOnly && !isLazy && to.startsWith("modules/")) loaded.add(to);

  assert.deepEqual([...loaded].filter((file) => !/\/(agent|coordinator)-modules?\.ts$/.test(file)).sort(), [
    "modules/redis/api/failover-metrics.ts",
    "modules/redis/host/setup-option.ts",
    "modules/redis/pre-stop/command.ts",
    "modules/redis/pre-stop/query.ts",
  ]);
});

test("agent.ts has under 250 lines", () => {
  const { length } = readFileSync(join(ROOT, "agent/agent.ts"), "utf8").split("\n");

  assert.ok(length < 250, `It has ${length} lines. Does the new code belong to a module?`);
});

test("source files are only in the folders that the architecture names", () => {
  assert.deepEqual(
    sources.filter((file) => folderOf(file) === "" && !/^(examples|scripts|test)\//.test(file)),
    [],
  );
});

test("no source folder has more than 20 files besides their tests", () => {
  const byFolder = groupBy(
    sources.filter((file) => !isTestCode(file)),
    dirname,
  );

  assert.deepEqual(
    [...byFolder].flatMap(([folder, { length }]) => (length > 20 ? `${folder}: ${length}` : [])),
    [],
  );
});

test("pure folders use no clock, randomness, process or I/O", () => {
  const violations = sources.filter(isPure).flatMap((file) => {
    const text = readFileSync(join(ROOT, file), "utf8");
    const code = text.replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, "");
    const builtins = [...code.matchAll(/from "(node:[^"]+)"/g)].map((match) => match[1] ?? "");
    const word = IMPURE_CALLS.exec(code)?.[1];
    return [
      ...builtins.filter((name) => !PURE_BUILTINS.has(name)).map((name) => `${file} imports ${name}`),
      ...(word === undefined ? [] : [`${file} uses ${word}`]),
    ];
  });

  assert.deepEqual(violations, []);
});

test("pure folders import values only from pure code", () => {
  const violations = imports.filter(
    ({ from, to, isTypeOnly }) => isPure(from) && !isPure(to) && !isTypeOnly && !PURE_MAY_IMPORT.test(to),
  );

  assert.deepEqual(
    violations.map(({ from, to }) => `${from} imports ${to}`),
    [],
  );
});

test("agent/appliers/file/ names no proxy type and imports no driver", () => {
  const isShared = (file: string): boolean => file.startsWith("agent/appliers/file/") && !isTest(file);
  const proxyType = /haproxy|nginx|envoy|"template"|\/template\//i;

  const violations = sources.filter(isShared).flatMap((file) => linesMatching(file, proxyType));

  assert.deepEqual(violations, []);
});

test("deciding and the fleet leave Redis to the cluster's type", () => {
  const isGeneric = (file: string): boolean =>
    /^coordinator\/(decide|evidence|fleet)\//.test(file) && !isTest(file);
  // It also matches the paths of imports.
  const redisTerm = /redis|failover|connect_?by|failsafe|master|InfoCheck|type [!=]== "(info|basic)"/i;

  assert.ok(sources.some(isGeneric));
  assert.deepEqual(
    sources.filter(isGeneric).flatMap((file) => linesMatching(file, redisTerm)),
    [],
  );
});

test("there are no import cycles", () => {
  assert.deepEqual(findCycles(imports), []);
});

test("production code imports no test", () => {
  const violations = imports.filter((each) => !isTestCode(each.from) && isTestCode(each.to));

  assert.deepEqual(violations, []);
});

test("the judge of test/chaos/ imports nothing from the product, not even a type", () => {
  const isJudge = (file: string): boolean =>
    /^test\/chaos\/(traffic\/)?(judge[/.]|history\.ts|schedule\.ts)/.test(file) && !isTest(file);

  assert.ok(sources.some(isJudge));
  assert.deepEqual(
    imports.filter(({ from, to }) => isJudge(from) && !isJudge(to)),
    [],
  );
});

test("every source file is imported, a program, a test or a bench", () => {
  const imported = new Set(imports.map((each) => each.to));
  const isRoot = (file: string): boolean =>
    isTest(file) || /[/-]program\.tsx?$/.test(file) || /^(test\/bench|examples|scripts)\//.test(file);

  assert.deepEqual(
    sources.filter((file) => !imported.has(file) && !isRoot(file)),
    [],
  );
});

test("files are named in kebab-case", () => {
  const violations = sources.filter(
    (file) => !/^[a-z0-9-]+(\.[a-z-]+)?\.tsx?$/.test(file.split("/").at(-1) ?? ""),
  );

  assert.deepEqual(violations, []);
});

longTest(
  "no regular expression takes super-linear time, since any of them may receive untrusted input",
  () => {
    const violations: string[] = [];
    for (const file of sources.filter((each) => folderOf(each) !== "" && !isTest(each))) {
      const visitor = new Visitor({
        Literal: (node) => {
          if (!("regex" in node)) return;
          const { pattern: source, flags } = node.regex;
          if (analyse({ source, flags }).reports.length > 0) violations.push(`${file}: ${node.raw}`);
        },
      });
      visitor.visit(parseSync(file, readFileSync(join(ROOT, file), "utf8")).program);
    }

    assert.deepEqual(violations, []);
  },
);

test("an exported name is declared in only one source file", () => {
  const declaration = /^export (?:abstract |async )?(?:type|interface|class|function\*?|const) (\w+)/gm;
  const filesOfName = new Map<string, Set<string>>();
  // The extension API is published as one self-contained file, so it repeats the types that it needs.
  const files = sources.filter(
    (file) => folderOf(file) !== "" && !isTest(file) && !/^(proto\/|common\/extension\/api\.ts)/.test(file),
  );
  for (const file of files) {
    for (const [, name = ""] of readFileSync(join(ROOT, file), "utf8").matchAll(declaration))
      filesOfName.set(name, (filesOfName.get(name) ?? new Set<string>()).add(file));
  }

  assert.deepEqual(
    [...filesOfName].filter(([, found]) => found.size > 1),
    [],
  );
});

test("no object literal is spread into another only to save lines", () => {
  const violations = sources.filter((file) => /\.\.\.\{\s/.test(readFileSync(join(ROOT, file), "utf8")));

  assert.deepEqual(violations, []);
});

function linesMatching(file: string, pattern: RegExp): readonly string[] {
  return readFileSync(join(ROOT, file), "utf8")
    .split("\n")
    .flatMap((line, index) => (pattern.test(line) ? [`${file}:${index + 1}: ${line.trim()}`] : []));
}

function isAllowed({ from, to }: Import): boolean {
  if (/^(test|scripts|examples)\//.test(from) || isTest(from)) return true;
  const exception = Object.entries(EXCEPTIONS).find(([prefix]) => from.startsWith(prefix));
  if (exception?.[1].some((folder) => to.startsWith(`${folder}/`)) === true) return true;
  const home = folderOf(from);
  if (to.startsWith(`${home}/`)) return true;
  return (MAY_IMPORT[home] ?? []).includes(folderOf(to));
}

function isPure(file: string): boolean {
  const isIn = (folder: string): boolean => file.startsWith(folder);
  return PURE.some(isIn) && !IMPURE.some(isIn) && !isTest(file);
}

function folderOf(file: string): string {
  const names = Object.keys(MAY_IMPORT).filter((folder) => file.startsWith(`${folder}/`));
  return names.sort((left, right) => right.length - left.length)[0] ?? "";
}

function isTest(file: string): boolean {
  return file.endsWith(".test.ts");
}

function isTestCode(file: string): boolean {
  return isTest(file) || file.startsWith("test/");
}

function listSources(folder: string): readonly string[] {
  return readdirSync(folder, { withFileTypes: true })
    .flatMap((entry): readonly string[] => {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) {
        return entry.name.startsWith(".") || ["node_modules", "dist", "gen"].includes(entry.name)
          ? []
          : listSources(path);
      }
      return /\.tsx?$/.test(entry.name) ? [relative(ROOT, path)] : [];
    })
    .sort();
}

function importsOf(file: string): readonly Import[] {
  return moduleRequestsOf(file).flatMap(({ specifier, isTypeOnly, isLazy = false }) => {
    if (!specifier.startsWith(".")) return [];
    const written = relative(ROOT, resolve(ROOT, dirname(file), specifier)).replace(/\.js$/, ".ts");
    const to = written.endsWith(".ts") && !existsSync(join(ROOT, written)) ? `${written}x` : written;
    return to.startsWith("proto/gen/") || to.endsWith(".json")
      ? []
      : [{ from: file, to, isTypeOnly, isLazy }];
  });
}

function moduleRequestsOf(
  file: string,
): readonly { readonly specifier: string; readonly isTypeOnly: boolean; readonly isLazy?: boolean }[] {
  const text = readFileSync(join(ROOT, file), "utf8");
  const { staticImports, staticExports, dynamicImports } = parseSync(file, text).module;
  return [
    ...staticImports.map(({ moduleRequest, entries }) => ({
      specifier: moduleRequest.value,
      isTypeOnly: entries.length > 0 && entries.every((entry) => entry.isType),
    })),
    ...staticExports
      .flatMap(({ entries }) => entries)
      .flatMap(({ moduleRequest, isType }) =>
        moduleRequest === null ? [] : [{ specifier: moduleRequest.value, isTypeOnly: isType }],
      ),
    ...dynamicImports.map(({ moduleRequest: { start, end } }) => ({
      specifier: text.slice(start, end).replaceAll(/^["']|["']$/g, ""),
      isTypeOnly: false,
      isLazy: true,
    })),
  ];
}

/** Depth-first search. Reports each cycle once, as its path. */
function findCycles(edges: readonly Import[]): readonly string[] {
  const next = groupBy(edges, ({ from }) => from);
  const done = new Set<string>();
  const cycles: string[] = [];
  const walk = (file: string, path: readonly string[]): void => {
    const at = path.indexOf(file);
    if (at !== -1) {
      cycles.push([...path.slice(at), file].join(" → "));
      return;
    }
    if (done.has(file)) return;
    for (const edge of next.get(file) ?? []) walk(edge.to, [...path, file]);
    done.add(file);
  };
  for (const file of next.keys()) walk(file, []);
  return cycles;
}
