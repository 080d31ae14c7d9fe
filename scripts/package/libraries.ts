/** The shared libraries that the embedded Node needs on a host. */

const GLIBC = /^lib(c|m|dl|rt|pthread|util|resolv)$/;

/**
 * Returns the Debian package's Depends field. dpkg-shlibdeps would ask for the library versions of the build host, and is
 * not in Node's slim image.
 * @param ldd The output of `ldd -v EXECUTABLE`.
 */
export function debianDepends(ldd: string): string {
  // The first section has the symbol versions of the executable. The others belong to its libraries.
  const [libraries = "", ownVersions = ""] = ldd.split(/^\t\/.*:$/m);
  const minors = [...ownVersions.matchAll(/\(GLIBC_2\.(\d+)/g)].map(([, minor]) => Number(minor));
  if (minors.length === 0) throw new Error("Cannot build the package: use a Node that is linked with glibc");
  // Debian names a library's package after its soname (Debian Policy, section 8.1).
  const packages = [...libraries.matchAll(/^\t(lib\S+)\.so\.(\S+) =>/gm)].flatMap(([, name = "", version]) =>
    GLIBC.test(name) ? [] : `${name.replace(/\d$/, "$&-").replaceAll("_", "-").toLowerCase()}${version}`,
  );
  return [`libc6 (>= 2.${Math.max(...minors)})`, ...packages.sort()].join(", ");
}

/** @throws Error if the running Node is a distribution's build, whose copy would not run on a host without that Node. */
export function requireSelfContainedNode(): void {
  const variables = Object.entries(process.config.variables);
  if (variables.some(([name, value]) => name.startsWith("node_shared") && value === true))
    throw new Error(
      `Cannot embed ${process.execPath}, because this build of Node keeps its parts in shared libraries: use Node from nodejs.org or nodesource.com`,
    );
}
