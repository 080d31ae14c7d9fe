import * as z from "zod";
import { ClusterduckError } from "../../errors.js";
import { TAG_LIMITS, isRoleTag } from "../../model/tags.js";
import { truncate } from "../../text/truncate.js";
import { line } from "./values.js";
import { isSecretTag } from "../secrets/patterns.js";

const tag = line
  .refine((text) => text.trim() !== "", "is empty: remove it")
  .refine((text) => text.length <= TAG_LIMITS.chars, {
    message: `is too long: a tag may have ${TAG_LIMITS.chars} characters`,
  })
  .refine((text) => !isRoleTag(text), {
    message: "is reserved: a node gets the tags primary and replica from its role, so use another tag",
  })
  .refine((text) => !isSecretTag(text), {
    message:
      "contains a secret, and service discovery publishes tags: keep it in the client's own files, such as Traefik's usersFile",
  });

/** Produces each tag once, in the order given. */
export const tagList = z
  .array(tag)
  .refine((tags) => tags.length <= TAG_LIMITS.count, `has too many tags: the limit is ${TAG_LIMITS.count}`)
  .refine((tags) => tags.join("").length <= TAG_LIMITS.totalChars, {
    message: `is too long: the tags may have ${TAG_LIMITS.totalChars} characters in total`,
  })
  .transform((tags): readonly string[] => [...new Set(tags)]);

/**
 * Validates tags from a request, a command or labels by the rules of the file.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function validateTags(tags: readonly string[]): readonly string[] {
  const parsed = tagList.safeParse(tags);
  if (parsed.success) return parsed.data;
  const { path = [], message } = parsed.error.issues.at(-1) ?? {};
  const invalid = tags[Number(path[0])];
  // The value of a KEY=VALUE tag is left out, because it may be a secret in a form that is not recognised.
  const value = invalid !== undefined && isSecretTag(invalid) ? /([^\w.-]).+/s : /(=).+/s;
  const shown = invalid === undefined ? null : truncate(invalid.replace(value, "$1…"), 100);
  const subject = shown === null ? "The list of tags" : `The tag ${JSON.stringify(shown)}`;
  throw new ClusterduckError("INVALID_ARGUMENT", `${subject} ${message}`);
}
