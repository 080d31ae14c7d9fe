/** Translates Node's and npm's names for architectures and versions into Debian's. */

const ARCHITECTURES: Readonly<Record<string, string>> = { x64: "amd64", arm64: "arm64" };

/** @throws Error on a host that cannot build the package. */
export function debianArchitecture({ platform, arch }: Pick<NodeJS.Process, "platform" | "arch">): string {
  const architecture = ARCHITECTURES[arch];
  if (platform === "linux" && architecture !== undefined) return architecture;
  throw new Error(`Cannot build the package on ${platform} ${arch}: use Linux on amd64 or arm64`);
}

/** In Debian's order, "~" sorts a pre-release before its release. */
export function debianVersion(version: string): string {
  return version.replace("-", "~");
}
