import { Option } from "commander";

/** The parser of an option that may be repeated. */
export function appendValue(value: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, value];
}

export function tagOption(): Option {
  return new Option("--tag <tag>", "a tag for service discovery; may be repeated").argParser(appendValue);
}
