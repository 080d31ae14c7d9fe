import type { ErrorCode } from "../errors.js";
import type { FileConfig } from "./model.js";
import type { ConfigProblem } from "./problems/problem.js";

/** The IPC request to the parser process. */
export type ParseRequest = {
  readonly text: string;
  readonly fileName: string;
  readonly env: Readonly<Record<string, string | undefined>>;
};

/** The parser's response. Errors are sent as plain data, because IPC does not preserve their class. */
export type ParseResponse =
  | { readonly kind: "config"; readonly config: FileConfig }
  | { readonly kind: "problems"; readonly problems: readonly ConfigProblem[] }
  | {
      readonly kind: "refused";
      readonly code: ErrorCode;
      readonly message: string;
      readonly hint: string | null;
    };
