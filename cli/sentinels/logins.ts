/** The credentials in sentinel.conf. */
import { ClusterduckError } from "../../common/errors.js";
import { SAVE_ACL } from "../../common/redis/save-hints.js";
import { globalSetting, primarySettings } from "./sentinel-conf.js";
import type { SentinelConf } from "./sentinel-conf.js";

/** Without a password, no AUTH is sent. */
export type RedisLogin = { readonly username?: string; readonly password?: string };

/** The logins to try on a Sentinel. The one that Sentinels use among themselves is first, because it has all rights. */
export function sentinelLogins(confs: readonly SentinelConf[]): readonly RedisLogin[] {
  const logins = confs.flatMap((conf) => [
    toLogin(globalSetting(conf, "sentinel sentinel-user"), globalSetting(conf, "sentinel sentinel-pass")),
    toLogin(undefined, globalSetting(conf, "requirepass")),
    ...conf
      .filter(({ name }) => name === "user")
      .flatMap(({ args: [username, ...rules] }) =>
        rules.filter((rule) => rule.startsWith(">")).map((rule) => toLogin(username, rule.slice(1))),
      ),
  ]);
  const distinct = new Map(logins.map((login) => [JSON.stringify(login), login]));
  return [...distinct.values()].filter(({ password }) => password !== undefined);
}

/** The login for the servers of a master name, from the first file that has one. @throws ClusterduckError */
export function serverLogin(confs: readonly SentinelConf[], primary: string): RedisLogin | undefined {
  for (const conf of confs) {
    const settings = primarySettings(conf, primary);
    const login = toLogin(globalSetting(settings, "auth-user"), globalSetting(settings, "auth-pass"));
    if (login.password === undefined) continue;
    if (!JSON.stringify(login).includes("\uFFFD")) return login;
    const place = settings.findLast(({ name }) => name === "auth-pass")?.place;
    throw new ClusterduckError("CONFIG_INVALID", `${place}: the login for ${primary} is not UTF-8 text`, {
      hint: `Add a text password with ACL SETUSER on each server. ${SAVE_ACL}. Then run SENTINEL SET ${primary} auth-pass PASSWORD`,
    });
  }
  return undefined;
}

/** The login that the Sentinels get back. An earlier file than their own may name another user for the health check. */
export function loginToSave(confs: readonly SentinelConf[], primary: string): RedisLogin {
  const first = serverLogin(confs, primary) ?? {};
  const own = confs.filter((conf) => primarySettings(conf, primary).some(({ name }) => name === "monitor"));
  if (first.username === undefined || own.length === 0) return first;
  const theirs = serverLogin(own, primary) ?? {};
  return theirs.username === first.username ? first : theirs;
}

/** Like Sentinel, ignores a user without a password. */
export function toLogin(username: string | undefined, password: string | undefined): RedisLogin {
  return password ? { ...(username ? { username } : {}), password } : {};
}

/** A login by the option names of `SENTINEL SET`. */
export function authOptions({ username, password }: RedisLogin): {
  "auth-user"?: string;
  "auth-pass"?: string;
} {
  return {
    ...(username === undefined ? {} : { "auth-user": username }),
    ...(password === undefined ? {} : { "auth-pass": password }),
  };
}
