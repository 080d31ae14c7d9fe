/** Keeps untrusted text, such as a server's response, from becoming a link, mention or formatting in a chat. */

const ZERO_WIDTH_SPACE = "\u200b";

/**
 * Line breaks would start a new Markdown block, direction overrides would reorder the rest of the message, and parsers
 * disagree on which other spaces end a word.
 */
const CONTROL = /[\s\p{Cc}\p{Bidi_Control}]/gu;

const MARKUP = [
  // Emphasis, code, links, mentions, channels, hashtags, tables, spoilers and formulas.
  /[*~`[\]\\@#|$]/,
  /(?<![\p{L}\d])_|_(?![\p{L}\d])/u,
  // An emoji, but not a time of day.
  /:[a-z+-][\w+-]{0,60}:|(?<!\w):[\w+-]{1,60}$/i,
  /:\/\/|\b(?:mailto|tel):\S|[\p{L}\d]\.\p{L}{2}|www\d{0,3}\./iu,
];

/** The positions inside a mention, a URL, a domain name or a Markdown link. */
const INSIDE_LINK =
  /(?<=@)|(?<=:)(?=\/\/)|(?<=\b(?:mailto|tel):)(?=\S)|(?<=[\p{L}\d])(?=\.\p{L}{2})|(?<=www\d{0,3})(?=\.)|(?<=\])(?=\()/giu;

/**
 * Text for Slack's `text` field, which Mattermost, Rocket.Chat and Discord parse as Markdown. Slack has no backslash
 * escapes, so a word with markup becomes inline code, which all four understand.
 * @param addrs Node addresses. They get no invisible characters, because operators copy them into commands.
 */
export function slackText(text: string, addrs: ReadonlySet<string>): string {
  const quoted = mapWords(text.replaceAll(CONTROL, " "), (word) =>
    hasMarkup(word) ? `\`${withoutLinks(word, addrs).replaceAll("`", "'")}\`` : word,
  );
  return quoted
    .replaceAll("` `", " ")
    .replaceAll("&", "&amp;")
    .replaceAll("<", "&lt;")
    .replaceAll(">", "&gt;");
}

/** An element of an Adaptive Card. A TextBlock is parsed as Markdown, and a TextRun is not. */
export function teamsElement(text: string, addrs: ReadonlySet<string>, style: object = {}): object {
  const line = text.replaceAll(CONTROL, " ");
  if (!hasMarkup(line) && !/[<>&{]/.test(line))
    return { type: "TextBlock", text: line, wrap: true, ...style };
  const plain = mapWords(line, (word) => withoutLinks(word, addrs))
    // Tags such as <at>, and the {{DATE()}} function, which also applies to a TextRun.
    .replaceAll(/(?<=<)(?=\S)|(?<=\{)(?=\{)/g, ZERO_WIDTH_SPACE);
  return { type: "RichTextBlock", inlines: [{ type: "TextRun", text: plain, ...style }] };
}

/** Replaces each word, and leaves the punctuation of the sentence around it. */
function mapWords(text: string, replace: (word: string) => string): string {
  return text.replaceAll(/[^\s(]\S*/g, (token) => {
    const word = token.replace(/(?<![).,;:])[).,;:]+$/, "");
    return `${replace(word)}${token.slice(word.length)}`;
  });
}

function hasMarkup(text: string): boolean {
  return MARKUP.some((pattern) => pattern.test(text));
}

/** Breaks links and mentions with zero-width spaces, because Slack links a URL even inside code. */
function withoutLinks(word: string, addrs: ReadonlySet<string>): string {
  return addrs.has(word) ? word : word.replaceAll(INSIDE_LINK, ZERO_WIDTH_SPACE);
}
