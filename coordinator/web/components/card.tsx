import type { ComponentChildren } from "preact";
import { useId } from "preact/hooks";

type CardProps = {
  readonly title: ComponentChildren;
  /** Shown opposite the title: a legend, a link, filters or buttons. */
  readonly aside?: ComponentChildren;
  /** Why the card's data could not be loaded. */
  readonly problem?: string;
  readonly isLoading?: boolean;
  readonly children?: ComponentChildren;
};

/** A titled section of a page. Titles must be unique on a page, because screen readers list them. */
export function Card({ title, aside, problem = "", isLoading = false, children }: CardProps) {
  const id = useId();
  return (
    <section class="card" aria-labelledby={id}>
      <header>
        <h2 id={id}>{title}</h2>
        {aside !== undefined && <div class="tools">{aside}</div>}
      </header>
      <LoadState problem={problem} isLoading={isLoading} />
      {children}
    </section>
  );
}

/** Why data could not be loaded, or else that it is still loading. */
export function LoadState({ problem, isLoading }: Pick<CardProps, "problem" | "isLoading">) {
  if (problem) return <p class="load-problem">{problem}</p>;
  return isLoading ? <p class="empty">Loading …</p> : null;
}

export function DangerBanner({ children }: Pick<CardProps, "children">) {
  return (
    <div class="banner down">
      <p>{children}</p>
    </div>
  );
}

type FigureProps = {
  readonly label: string;
  readonly value: ComponentChildren;
  readonly note?: ComponentChildren;
  readonly href?: string;
};

/** One headline number. Put several into `<div class="figures">`. */
export function Figure({ label, value, note, href }: FigureProps) {
  const content = (
    <>
      <span class="quiet">{label}</span>
      <b>{value}</b>
      <span class="quiet">{note}</span>
    </>
  );
  return href === undefined ? (
    <div class="card figure">{content}</div>
  ) : (
    <a class="card figure" href={href}>
      {content}
    </a>
  );
}
