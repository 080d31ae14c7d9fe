/** Looks up the settings in a sentinel.conf. */
import type { ConfDirective } from "../../common/redis/conf-file.js";

/** The directives of one Sentinel, in the order in which it applies them. */
export type SentinelConf = readonly ConfDirective[];

/** The value of a global directive. The last line wins, and an empty value counts as none. */
export function globalSetting(conf: SentinelConf, name: string): string | undefined {
  return conf.findLast((each) => each.name === name)?.args[0] || undefined;
}

/** The directives that belong to one master name, without that argument and the word `sentinel`. */
export function primarySettings(conf: SentinelConf, primary: string): SentinelConf {
  return conf
    .filter(({ name, args }) => name.startsWith("sentinel ") && args.length > 1 && args[0] === primary)
    .map((each) => ({ ...each, name: each.name.slice("sentinel ".length), args: each.args.slice(1) }));
}
