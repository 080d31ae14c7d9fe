/** An event's position: the index of its log entry, and its ordinal among the events of that entry. */
export type EventPosition = { readonly index: number; readonly ordinal: number };

export function formatEventPosition({ index, ordinal }: EventPosition): string {
  return ordinal === Infinity ? String(index) : `${index}.${ordinal}`;
}

/** Parses `4711.0`, or `4711`, which is the position after all events of that entry. Null if invalid. */
export function parseEventPosition(text: string): EventPosition | null {
  const [, index, ordinal] = /^(\d{1,16})(?:\.(\d{1,9}))?$/.exec(text) ?? [];
  const position = { index: Number(index), ordinal: ordinal === undefined ? Infinity : Number(ordinal) };
  return Number.isSafeInteger(position.index) ? position : null;
}

export function isAfter(event: EventPosition, position: EventPosition): boolean {
  return event.index === position.index ? event.ordinal > position.ordinal : event.index > position.index;
}
