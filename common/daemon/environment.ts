/** The type of `process.env`, passed as an argument so that tests can replace it. */
export type ProcessEnvironment = Readonly<Record<string, string | undefined>>;
