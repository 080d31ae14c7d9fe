/** Opens the web UI in headless Chromium. */
import { chromium } from "playwright-core";
import type { Browser, Page } from "playwright-core";
import type { TestContext } from "node:test";

import { atEnd } from "./at-end.js";

/** Debian's Chromium. Playwright's own build would have to be downloaded. */
const CHROMIUM = "/usr/bin/chromium";

/** A page that collects its script errors and console errors in `complaints`. */
export type BrowserPage = Page & { readonly complaints: readonly string[] };

export async function startBrowser(t: Pick<TestContext, "after">): Promise<Browser> {
  // Chromium's sandbox does not work as root.
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ["--no-sandbox"] });
  atEnd(t, () => browser.close());
  return browser;
}

export async function openPage(
  browser: Browser,
  address: string,
  display: { readonly width?: number; readonly scheme?: "light" | "dark" } = {},
): Promise<BrowserPage> {
  const { width = 1_280, scheme = "light" } = display;
  const page = await browser.newPage({
    viewport: { width, height: 800 },
    colorScheme: scheme,
    // The browser does not trust the test CA.
    ignoreHTTPSErrors: true,
  });
  const complaints: string[] = [];
  page.on("pageerror", ({ message }) => complaints.push(message));
  page.on("console", (line) => {
    // Network errors are expected when a test stops a coordinator.
    if (line.type() === "error" && !line.text().includes("ERR_"))
      complaints.push(`${line.text()} at ${line.location().url}`);
  });
  await page.goto(address);
  return Object.assign(page, { complaints });
}
