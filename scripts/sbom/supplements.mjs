/** Notices that the build cannot find in the bundled files, taken from the projects that wrote the code. */

/** Copyright lines of npm packages that name a licence but omit its text, by `name@version`. @type {Readonly<Record<string, string>>} */
export const OMITTED_COPYRIGHTS = {
  "abstract-logging@2.0.1": "Copyright (c) James Sumners <james.sumners@gmail.com>",
};

/**
 * Code of another project inside a package or this repository. A row applies if a bundled file's path contains `path`.
 * @type {readonly (readonly [path: string, name: string, licence: string, copyright: string])[]}
 */
export const VENDORED = [
  ["proto/gen/envoy/", "Envoy API", "Apache-2.0", "Envoy\nCopyright The Envoy Project Authors"],
  ["proto/gen/envoy/descriptors", "xDS API", "Apache-2.0", "From https://github.com/cncf/xds"],
  ["proto/gen/envoy/descriptors", "Protobuf well-known types", "BSD-3-Clause", "Copyright 2008 Google Inc."],
  ["proto/gen/etcd/", "etcd API", "Apache-2.0", "From https://github.com/etcd-io/etcd"],
  ["proto/gen/grpc/", "gRPC health API", "Apache-2.0", "From https://github.com/grpc/grpc-proto"],
  // esbuild adds its module helpers to the bundle of each main file.
  ["program.ts", "esbuild runtime", "MIT", "Copyright (c) 2020 Evan Wallace"],
  ["/undici/lib/llhttp/", "llhttp", "MIT", "Copyright Fedor Indutny, 2018."],
  ["/re2js/", "RE2", "BSD-3-Clause", "Copyright The RE2 Authors. Copyright 2009 The Go Authors."],
  ["/fast-querystring/lib/internals/", "Node.js querystring", "MIT", "Copyright Node.js contributors."],
  ["/fastify/lib/logger-pino", "pino-http", "MIT", "Copyright (c) 2024 Matteo Collina, David Mark Clements"],
  ["/pino-std-serializers/lib/err-helpers", "pony-cause", "0BSD", "Copyright (c) 2020 Pelle Wessman"],
  ["/uplot/", "Chartist", "MIT", "Copyright (c) 2013 Gion Kunz <gion.kunz@gmail.com>"],
  ["/zod/", "Valibot", "MIT", "Copyright (c) 2023 Fabian Hiller"],
];
