/** The Liquid options that confine a user's template. A runaway template would block the coordinator. */
export const TEMPLATE_LIMITS = {
  ownPropertyOnly: true,
  // Disables `include`, which could read files on this host.
  templates: {},
  // Only dates use the locale, and detecting it would add 40 ms to every start.
  locale: "en-US",
  // In milliseconds.
  renderLimit: 500,
  parseLimit: 1_000_000,
  // Roughly in bytes.
  memoryLimit: 64 * 1024 * 1024,
};
