/** Names the copy of an HAProxy backend whose servers HAProxy checks itself. Its servers have the same names. */
const SUFFIX = ":checked";

export function checkedBackendOf(backend: string): string {
  return backend + SUFFIX;
}

export function isCheckedBackend(backend: string): boolean {
  return backend.endsWith(SUFFIX);
}

/** The backend that a copy stands in for. Any other name is returned as it is. */
export function originalBackendOf(backend: string): string {
  return isCheckedBackend(backend) ? backend.slice(0, -SUFFIX.length) : backend;
}

/** The same for `BACKEND/SERVER`. */
export function originalServerOf(server: string): string {
  return server.replace(/^[^/]*/, originalBackendOf);
}
