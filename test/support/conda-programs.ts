import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** A program that scripts/prepare.mjs installs from conda-forge, and the `skip` option for tests that need it. */
export function findCondaProgram(name: "consul" | "traefik" | "prometheus"): {
  readonly program: string;
  readonly skip: string | false;
} {
  const program = fileURLToPath(new URL(`../../node_modules/.cache/${name}/bin/${name}`, import.meta.url));
  const reason = `${name} is not installed: put micromamba on the PATH and run npm test -- --all`;
  return { program, skip: existsSync(program) ? false : reason };
}
