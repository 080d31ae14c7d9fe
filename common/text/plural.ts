/** A number with its noun: `1 cluster`, `2 clusters`. Pass `many` for a plural that is not `one` plus "s". */
export function counted(count: number, one: string, many: string = `${one}s`): string {
  return `${count} ${count === 1 ? one : many}`;
}
