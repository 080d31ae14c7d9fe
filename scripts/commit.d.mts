export function defineCommit(root: string): Record<string, string>;
