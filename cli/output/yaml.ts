/** Import this file lazily: loading the YAML library takes as long as a whole short command. */
export { parse, stringify } from "yaml";
