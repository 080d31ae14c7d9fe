import { Option } from "commander";

import { ROLES } from "../../common/auth/roles.js";
import type { Role } from "../../common/auth/roles.js";

/** The `--role` and `--cluster` flags, which limit what an access token or a certificate may do. */
export type GrantOptions = { readonly role: Role; readonly cluster?: readonly string[] };

export function roleOption(description: string): Option {
  return new Option("--role <role>", description).choices(ROLES.filter((role) => role !== "guest"));
}

export function clusterOption(description: string): Option {
  return new Option("--cluster <name...>", description);
}
