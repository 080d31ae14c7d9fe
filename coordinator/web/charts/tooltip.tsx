/** The one tooltip that all charts share. */
import { signal } from "@preact/signals";

type Tooltip = { readonly x: number; readonly y: number; readonly lines: readonly string[] };

const tooltip = signal<Tooltip | null>(null);
const GAP_PX = 14;

/** Shows lines of text beside a point of the viewport. The first line is the title. */
export function showTooltip(
  { clientX, clientY }: Pick<MouseEvent, "clientX" | "clientY">,
  lines: readonly string[],
): void {
  tooltip.value = { x: clientX, y: clientY, lines };
}

export function hideTooltip(): void {
  tooltip.value = null;
}

// The keyboard and the back button can remove a chart from under the pointer, which sends no mouse event.
for (const type of ["keydown", "popstate"]) addEventListener(type, hideTooltip);

/** Event handlers for an element whose tooltip depends on the horizontal position, given as a share from 0 to 1. */
export function tooltipHandlers(linesAt: (share: number) => readonly string[]) {
  const show = (event: MouseEvent & { readonly currentTarget: Element }): void => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    showTooltip(event, linesAt(Math.min(0.9999, Math.max(0, (event.clientX - left) / width))));
  };
  // A tap on a touch screen also sends a mouse move.
  return { onMouseMove: show, onMouseLeave: hideTooltip };
}

export function TooltipHost() {
  if (tooltip.value === null) return null;
  const { x, y, lines } = tooltip.value;
  // The tooltip opens towards the middle of the viewport, so that it stays inside.
  const past = (offset: number): string => `${offset + GAP_PX}px`;
  const style = {
    ...(x < innerWidth / 2 ? { left: past(x) } : { right: past(innerWidth - x) }),
    ...(y < innerHeight / 2 ? { top: past(y) } : { bottom: past(innerHeight - y) }),
  };
  return (
    <div class="tooltip" role="tooltip" style={style}>
      {lines.map((line, at) => (
        <p key={at}>{line}</p>
      ))}
    </div>
  );
}
