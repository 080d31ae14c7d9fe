import assert from "node:assert/strict";
import { test } from "node:test";
import { bodiesFor } from "./bodies.js";
import { slackText, teamsElement } from "./chat-text.js";
import { noticeOf } from "./notice.js";

const NO_ADDRS = new Set<string>();
const MARKED_UP = [
  "@channel @here (@everyone) a@example.test",
  "<!here> <@U123> <#C123> <http://example.test|click> <at>Anna</at> <img src=x>",
  "[Runbook](http://example.test/x) ![](//example.test/x.png) [a][b]",
  "https://example.test www.example.test www1.1 example.test/x example.test:80 mailto:a tel:123 ftp://10.0.0.1",
  "*a* **b** _c_ __d__ ~e~ ~~f~~ ||g|| $h$ :smile: :100: #tag",
  "` @channel ` ``` \\` *a* \\",
  "a\n# Heading\r\n> quote\u2028- item \u202etxet\ufeff*a*",
  "&#64;channel &lt;!here&gt; {{DATE(2017-02-14T06:00:00Z)}}",
];
const LINK_OR_MENTION = /@\w|www1\.|:\/\/|\w\.test|mailto:\w|tel:\d|\]\(|<[!@#\w/]|[\n\r\u2028\u202e\ufeff]/;

test("Slack's format has markup only inside code, and no links or mentions even there", () => {
  for (const text of MARKED_UP) {
    const sent = slackText(text, NO_ADDRS);

    assert.doesNotMatch(sent, LINK_OR_MENTION);
    assert.doesNotMatch(sent.replaceAll(/`[^`]+`/g, ""), /[*_~`[\]\\@#|$<>]|:smile|:100/, sent);
  }
});

test("Teams gets markup as a TextRun, without links, mentions or functions", () => {
  for (const text of MARKED_UP) {
    const { inlines } = teamsElement(text, NO_ADDRS) as { inlines: [{ type: string; text: string }] };

    assert.equal(inlines[0].type, "TextRun");
    assert.doesNotMatch(inlines[0].text, LINK_OR_MENTION);
    assert.doesNotMatch(inlines[0].text, /\{\{/);
  }
});

test("ordinary text is unchanged, and a node address can be copied", () => {
  const ordinary = "10.0.0.1:80 in my_shop is down (http: refused) for 2.4 s. It began at 03:07:00 UTC.";
  const addrs = new Set(["db.example.test:80", "[::1]:80"]);

  assert.equal(slackText(ordinary, addrs), ordinary);
  assert.equal(
    slackText("db.example.test:80, and [::1]:80.", addrs),
    "`db.example.test:80`, and `[::1]:80`.",
  );
  assert.equal(slackText("(got *a b*)", addrs), "(got `*a b*`)");
});

test("a long message fits each receiver's limit, and is not cut inside code or a character", () => {
  const node = { addr: "a:1", to: "down", cause: "@a <😀> ".repeat(5_000) };
  const input = JSON.stringify({
    type: "state",
    cluster: "web",
    atMs: 0,
    activeAddrs: [],
    allAddrs: [],
    node,
  });
  const body = (via: "slack" | "teams" | "pagerduty", url = "http://chat/"): unknown =>
    bodiesFor(via, url, noticeOf(input), input)[0];

  for (const [url, limit] of [
    ["http://chat/", 4_000],
    ["http://discord/1/slack", 2_000],
  ] as const) {
    const { text, parse } = body("slack", url) as { text: string; parse: string };
    assert.ok(text.length <= limit && text.length > limit / 2, String(text.length));
    assert.doesNotMatch(text.replaceAll(/`[^`]+`/g, ""), /[`@]|\p{Surrogate}/u);
    assert.equal(parse, "none");
  }
  assert.ok(Buffer.byteLength(JSON.stringify(body("teams"))) < 28_000);
  const { summary } = (body("pagerduty") as { payload: { summary: string } }).payload;
  assert.equal(summary.length, 1_024);
  assert.doesNotMatch(summary, /\p{Surrogate}/u);
});
