import { EVENTS } from "../../common/events/catalogue.js";
import { code } from "./markdown.js";

/** One section for each event type. The fields without a description share the last line. */
export function eventTypes(): string {
  const sections = Object.entries(EVENTS).map(([type, { when, data }]) => {
    const fields = Object.entries<string>(data);
    const plain = fields.filter(([, meaning]) => meaning === "").map(([field]) => code(field));
    const items = [
      ...fields.filter(([, meaning]) => meaning !== "").map(([field, text]) => `${code(field)}: ${text}`),
      ...(plain.length === 0 ? [] : [plain.join(", ")]),
    ];
    return `### ${type}\n\n${when}.\n\n${items.map((item) => `- ${item}`).join("\n")}`;
  });
  return sections.join("\n\n");
}
