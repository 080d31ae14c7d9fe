/** Turns the type declarations of `clusterduck/extension` into baseline entries. */
import { parseSync } from "oxc-parser";
import type { TSSignature, TSType } from "oxc-parser";

import { requirement } from "./baseline.js";
import type { Entries } from "./baseline.js";

/** Modules implement the interfaces and receive the other types, so `?` may be added to the former only. */
export function extensionEntries(source: string): Entries {
  const textOf = ({ start, end }: { readonly start: number; readonly end: number }): string =>
    source.slice(start, end).replaceAll(/\s+/g, " ");

  const typeEntries = (path: string, type: TSType | undefined): Entries => {
    if (type === undefined) return [];
    if (type.type === "TSUnionType") return type.types.flatMap((each) => typeEntries(path, each));
    if (type.type === "TSTypeOperator") return typeEntries(path, type.typeAnnotation);
    if (type.type === "TSArrayType") return typeEntries(`${path}[]`, type.elementType);
    if (type.type === "TSTypeLiteral")
      return type.members.flatMap((each) => memberEntries(path, each, false));
    return [`${path}: ${textOf(type)}`];
  };

  const memberEntries = (owner: string, member: TSSignature, isImplemented: boolean): Entries => {
    if (member.type === "TSIndexSignature")
      return typeEntries(`${owner}.*`, member.typeAnnotation.typeAnnotation);
    if (!("key" in member)) throw new Error(`Cannot record this member of ${owner}: ${textOf(member)}`);
    const name = textOf(member.key);
    const path = `${owner}.${name}`;
    const presence = member.optional
      ? []
      : [isImplemented ? requirement(owner, name) : `${path} is always set`];
    if (member.type === "TSPropertySignature")
      return [...presence, ...typeEntries(path, member.typeAnnotation?.typeAnnotation)];
    return [
      ...presence,
      ...member.params.flatMap((parameter, position) =>
        parameter.type === "Identifier"
          ? typeEntries(`${path} parameter ${position + 1}`, parameter.typeAnnotation?.typeAnnotation)
          : [],
      ),
      ...typeEntries(`${path} result`, member.returnType?.typeAnnotation),
    ];
  };

  return parseSync("extension.ts", source).program.body.flatMap((statement) => {
    const declaration = statement.type === "ExportNamedDeclaration" ? statement.declaration : null;
    if (declaration?.type === "TSTypeAliasDeclaration")
      return [declaration.id.name, ...typeEntries(declaration.id.name, declaration.typeAnnotation)];
    if (declaration?.type !== "TSInterfaceDeclaration") return [];
    const { name } = declaration.id;
    return [
      name,
      ...declaration.extends.map(({ expression }) => `${name} extends ${textOf(expression)}`),
      ...declaration.body.body.flatMap((member) => memberEntries(name, member, true)),
    ];
  });
}
