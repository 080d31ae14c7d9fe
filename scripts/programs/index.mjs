/** What the test runner needs to know about the programs that tests start. */
import { findCommand, findProgram, hasApt } from "./find.mjs";
import { PROGRAMS, debianPackagesOf, isRoot, testPrograms } from "./table.mjs";

export { programEnvironment } from "./find.mjs";

/** Lists the missing programs and how to install them. Null if none is missing. @param {boolean} isAll */
export function installAdvice(isAll) {
  const missing = testPrograms(isAll).filter((name) => findProgram(name) === null);
  if (missing.length === 0) return null;
  const packaged = missing.filter((name) => PROGRAMS[name].debian !== undefined);
  const others = missing.filter((name) => !packaged.includes(name));
  const lines = [`Missing programs: ${missing.join(", ")}. To install them:`];
  if (packaged.length > 0) {
    const apt = `apt-get install --no-install-recommends ${debianPackagesOf(packaged).join(" ")}`;
    lines.push(
      hasApt()
        ? `${isRoot ? "" : "sudo "}${apt}  # Debian also starts their services`
        : `Use your distribution's package manager for ${packaged.join(", ")}`,
    );
  }
  if (others.length > 0) {
    const needsMicromamba =
      others.some((name) => PROGRAMS[name].conda) && findCommand(["micromamba"]) === null;
    const condition = needsMicromamba ? ", with micromamba on the PATH" : "";
    lines.push(
      `DUCK_TESTS_INSTALL=1 npm test${isAll ? " -- --all" : ""}  # for ${others.join(", ")}${condition}`,
    );
  }
  return lines.join("\n  ");
}
