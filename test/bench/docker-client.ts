/**
 * What our Docker client and dockerode each add to an agent: packages, code, load time, memory and CPU time per listing.
 * It installs dockerode into a temporary folder. Both clients talk only to a mock daemon.
 * `node --import tsx test/bench/docker-client.ts [--rounds 7] [--containers 50]`.
 */
import { execFileSync } from "node:child_process";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { temporaryFolder, withCleanup } from "../support/at-end.js";
import { recordedContainer, startFakeDocker } from "../support/fake-docker.js";
import { readOptions } from "./support/figures.js";
import { bundleScript, measureInTurns, printSides } from "./support/side-by-side.js";
import type { Figures } from "./support/side-by-side.js";

const DOCKERODE = "dockerode@5.0.1";
const GRPC = "@grpc/grpc-js";

type LockedPackage = { readonly hasInstallScript?: boolean };

function installDockerode(folder: string): readonly LockedPackage[] {
  execFileSync("npm", ["install", "--prefix", folder, "--ignore-scripts", "--no-audit", DOCKERODE], {
    cwd: folder,
  });
  const { packages } = JSON.parse(readFileSync(join(folder, "package-lock.json"), "utf8")) as {
    packages: Record<string, LockedPackage>;
  };
  return Object.entries(packages).flatMap(([path, entry]) => (path === "" ? [] : [entry]));
}

function footprintOf(packages: readonly LockedPackage[], bytes: number): Figures {
  return {
    "Installed packages": packages.length,
    "Packages with an install script": packages.filter((each) => each.hasInstallScript === true).length,
    "Bundled code, kB": bytes / 1_000,
  };
}

const { numbers, isJson } = readOptions(process.argv.slice(2), { rounds: 7, containers: 50 });

await withCleanup(async (context) => {
  const folder = await temporaryFolder(context);
  const packages = installDockerode(folder);
  const dockerode = await bundleScript(
    join(folder, "node_modules/dockerode"),
    join(folder, "dockerode.cjs"),
    {
      // An agent has grpc-js anyway, so it counts for neither side. The native add-ons of ssh2 are optional.
      external: [GRPC, "*.node"],
    },
  );
  // Only its size is used. An agent has everything that our client imports anyway.
  const client = await bundleScript("../../../modules/containers/docker-api.ts", join(folder, "client.js"), {
    bundle: false,
  });
  const script = await bundleScript("docker-client-program.ts", join(folder, "program.cjs"));

  // The mock uses only the context's `after`.
  const daemon = await startFakeDocker(context as TestContext);
  daemon.set(
    ...Array.from({ length: numbers.containers }, (_, index) => recordedContainer("any", `web-${index}`)),
  );
  const args = [
    "--expose-gc",
    "--require",
    join(folder, "node_modules", GRPC),
    script,
    daemon.socket,
    String(numbers.containers),
  ];
  printSides(
    [
      {
        ours: footprintOf([], statSync(client).size),
        library: footprintOf(packages, statSync(dockerode).size),
      },
      await measureInTurns(numbers.rounds, { ours: args, library: [...args, dockerode] }),
    ],
    isJson,
  );
});
