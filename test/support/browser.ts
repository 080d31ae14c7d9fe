import { chromium } from "playwright-core";
import type { Browser, Page } from "playwright-core";
import type { TestContext } from "node:test";

import { atEnd } from "./at-end.js";

/** Debian's; playwright's own would have to be downloaded. */
const PROGRAM = "/usr/bin/chromium";

/** A page that fails the test when its scripts do. */
export type BrowserPage = Page & { readonly complaints: readonly string[] };

export async function startBrowser(t: Pick<TestContext, "after">): Promise<Browser> {
  // Its sandbox wants another user than root.
  const browser = await chromium.launch({ executablePath: PROGRAM, args: ["--no-sandbox"] });
  atEnd(t, () => browser.close());
  return browser;
}

export async function openPage(
  browser: Browser,
  address: string,
  look: { readonly width?: number; readonly scheme?: "light" | "dark" } = {},
): Promise<BrowserPage> {
  const { width = 1_280, scheme = "light" } = look;
  const page = await browser.newPage({
    viewport: { width, height: 800 },
    colorScheme: scheme,
    // The authority of a test is nobody's.
    ignoreHTTPSErrors: true,
  });
  const complaints: string[] = [];
  page.on("pageerror", ({ message }) => complaints.push(message));
  page.on("console", (line) => {
    // A coordinator that went away is no fault of the page's.
    if (line.type() === "error" && !line.text().includes("ERR_"))
      complaints.push(`${line.text()} at ${line.location().url}`);
  });
  await page.goto(address);
  return Object.assign(page, { complaints });
}
