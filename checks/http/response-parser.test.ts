import assert from "node:assert/strict";
import { test } from "node:test";
import { HttpResponseParser } from "./response-parser.js";
import { HeadersTooLargeError, ProtocolError } from "./http-errors.js";
import { fc } from "../../test/support/properties.js";

type Seen = {
  status: number;
  location: string | null;
  keepAliveMs: number | null;
  body: string;
  /** Null: the answer has not ended. */
  isReusable: boolean | null;
  problem: string;
};

/** What is read of chunks of an answer; `isClosed`: the server closes after the last. */
function read(chunks: readonly Buffer[], { method = "GET", isClosed = false } = {}): Seen {
  const seen: Seen = {
    status: 0,
    location: null,
    keepAliveMs: null,
    body: "",
    isReusable: null,
    problem: "",
  };
  const reader = new HttpResponseParser(method, {
    onHead: ({ status, location }, keepAliveMs) => Object.assign(seen, { status, location, keepAliveMs }),
    onBody: (bytes) => (seen.body += bytes.toString("latin1")),
    onEnd: (isReusable) => (seen.isReusable = isReusable),
  });
  const shared = Buffer.alloc(64 * 1024);
  try {
    for (const chunk of chunks) {
      // As a socket does: the next chunk overwrites this one.
      chunk.copy(shared);
      reader.push(shared.subarray(0, chunk.length));
      shared.fill(0x78, 0, chunk.length);
    }
    if (isClosed) reader.close();
  } catch (thrown) {
    assert.ok(thrown instanceof ProtocolError || thrown instanceof HeadersTooLargeError, String(thrown));
    seen.problem = `${thrown.name}: ${thrown.message}`;
  }
  return seen;
}

function cut(text: string, cuts: readonly number[]): readonly Buffer[] {
  const bytes = Buffer.from(text, "latin1");
  const bounds = [...new Set([0, ...cuts.map((at) => at % (bytes.length + 1)), bytes.length])];
  bounds.sort((a, b) => a - b);
  return bounds.slice(1).map((end, index) => bytes.subarray(bounds[index], end));
}

const anyCuts = fc.array(fc.nat(), { maxLength: 12 });
const anyBody = fc.oneof(
  fc.string({ unit: fc.constantFrom("a", "\r", "\n", "0", "\r\n\r\n", "HTTP/1.1 "), maxLength: 60 }),
);

/** A body as each framing writes it. */
const FRAMINGS = {
  sized: (body: string) => `Content-Length: ${body.length}\r\n\r\n${body}`,
  chunked: (body: string) => {
    const [one, two] = [body.slice(0, body.length / 3), body.slice(body.length / 3)];
    const chunks = [one, two].filter((chunk) => chunk !== "");
    const text = chunks.map((chunk) => `${chunk.length.toString(16)};x="y"\r\n${chunk}\r\n`).join("");
    return `Transfer-Encoding: chunked\r\n\r\n${text}0\r\nX-Trailer: 1\r\n\r\n`;
  },
  untilClose: (body: string) => `X-Other: 1\r\n\r\n${body}`,
};

for (const [name, frame] of Object.entries(FRAMINGS)) {
  test(`an answer whose body is framed as ${name} is read as it was sent, however it is cut`, () => {
    fc.assert(
      fc.property(anyBody, fc.integer({ min: 200, max: 203 }), anyCuts, (body, status, cuts) => {
        const interim = "HTTP/1.1 103 Early Hints\r\nlink: x\r\n\r\n";
        const head = `HTTP/1.1 ${status} OK\r\nKeep-Alive: timeout=5, max=7\r\nLocation: /a:b\r\n`;

        const seen = read(cut(interim + head + frame(body), cuts), { isClosed: name === "untilClose" });

        assert.deepEqual(seen, {
          status,
          location: "/a:b",
          keepAliveMs: 5_000,
          body,
          isReusable: name !== "untilClose",
          problem: "",
        });
      }),
    );
  });
}

/**
 * Odd answers that curl 7.88 and HAProxy 2.6 take, or at least one of them: each says `ok` with status 200. Libraries
 * refuse most of them.
 */
const ODD_ANSWERS: Readonly<Record<string, string>> = {
  "lines end with LF alone": "HTTP/1.1 200 OK\nContent-Length: 2\n\nok",
  "the empty line ends with LF alone": "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\nok",
  "only the empty line ends with CRLF": "HTTP/1.1 200 OK\nContent-Length: 2\n\r\nok",
  "LF alone before a body with empty lines": "HTTP/1.1 200 OK\nContent-Length: 2\n\nok\r\n\r\n",
  "a folded header": "HTTP/1.1 200 OK\r\nX: a,\r\n  b\r\nContent-Length: 2\r\n\r\nok",
  "a folded header with a tab and LF": "HTTP/1.1 200 OK\nX: a,\n\tb: c\nContent-Length: 2\n\nok",
  "a length in a folded line": "HTTP/1.1 200 OK\r\nContent-Length:\r\n 2\r\n\r\nok",
  "no reason": "HTTP/1.1 200\r\nContent-Length: 2\r\n\r\nok",
  "a reason of Latin letters": "HTTP/1.1 200 D\u00e9j\u00e0\r\nContent-Length: 2\r\n\r\nok",
  "a reason without a space": "HTTP/1.1 200OK\r\nContent-Length: 2\r\n\r\nok",
  "two spaces before the status": "HTTP/1.1  200 OK\r\nContent-Length: 2\r\n\r\nok",
  "small letters": "http/1.1 200 ok\r\ncontent-length: 2\r\n\r\nok",
  "another version": "HTTP/2 200\r\nContent-Length: 2\r\n\r\nok",
  "an empty line first": "\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
  "white space before a colon": "HTTP/1.1 200 OK\r\nContent-Length : 2\r\n\r\nok",
  "a name with spaces": "HTTP/1.1 200 OK\r\nX Build (4): 2\r\nContent-Length: 2\r\n\r\nok",
  "the same length twice": "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok",
  "a list of equal lengths": "HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nok",
  "a length with its unit": "HTTP/1.1 200 OK\r\nContent-Length: 2 bytes\r\n\r\nok",
  "more than its length": "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok\r\n",
  "an empty transfer coding": "HTTP/1.1 200 OK\r\nTransfer-Encoding:\r\nContent-Length: 2\r\n\r\nok",
  "interim answers":
    "HTTP/1.1 100 Continue\n\nHTTP/1.1 102 X\r\n\r\nHTTP/1.1 200 OK\nContent-Length: 2\n\nok",
  "a length beside chunks": chunked("Content-Length: 9\r\n", "2\r\nok\r\n0\r\n\r\n"),
  "chunks twice": chunked("Transfer-Encoding: chunked\r\n", "2\r\nok\r\n0\r\n\r\n"),
  "chunks whose lines end with LF alone": chunked("", "2\nok\n0\n\n"),
  "chunks with white space and zeros": chunked("", "0000000000000002  \r\nok\r\n000  \r\n\r\n"),
  "chunks with extensions and trailers": chunked("", '2;a="b"\r\nok\r\n0;x\r\nX: 1\r\n\r\n'),
};

function chunked(header: string, body: string): string {
  return `HTTP/1.1 200 OK\r\n${header}Transfer-Encoding: Chunked\r\n\r\n${body}`;
}

for (const [name, answer] of Object.entries(ODD_ANSWERS)) {
  test(`an odd answer is an answer, however it is cut: ${name}`, () => {
    fc.assert(
      fc.property(anyCuts, (cuts) => {
        const { status, body, isReusable } = read(cut(answer, cuts));

        assert.deepEqual({ status, body, isReusable }, { status: 200, body: "ok", isReusable: true });
      }),
      { numRuns: 25 },
    );
  });
}

test("answers that have no body end with their headers, whatever those announce", () => {
  const ok = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n";

  assert.equal(read([Buffer.from(ok)], { method: "HEAD" }).isReusable, true);
  for (const status of [204, 304]) {
    assert.equal(read([Buffer.from(ok.replace("200", String(status)))]).isReusable, true);
  }
});

test("a connection is kept as its version and its headers say", () => {
  const kept = (head: string): boolean | null =>
    read([Buffer.from(`${head}\r\nContent-Length: 0\r\n\r\n`)]).isReusable;

  assert.equal(kept("HTTP/1.1 200 OK"), true);
  assert.equal(kept("HTTP/1.1 200"), true);
  assert.equal(kept("HTTP/1.1 200 OK\r\nconnection: Close"), false);
  assert.equal(kept("HTTP/1.1 200 OK\r\nConnection: x-hop, close"), false);
  assert.equal(kept("HTTP/1.0 200 OK"), false);
  assert.equal(kept("HTTP/1.0 200 OK\r\nConnection: keep-alive"), true);
});

test("headers may end with the connection, for want of an empty line", () => {
  // patroni/patroni 1569: an answer to OPTIONS.
  const { status, isReusable } = read([Buffer.from("HTTP/1.0 200 OK\r\n")], { isClosed: true });

  assert.deepEqual([status, isReusable], [200, false]);
  assert.match(
    read([Buffer.from("HTTP/1.0 200 OK\r\nno\r\n")], { isClosed: true }).problem,
    /invalid HTTP header/,
  );
});

test("an answer cut short by a close has not ended", () => {
  for (const text of ["HTTP/1.1 200 OK", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nfour"]) {
    assert.equal(read([Buffer.from(text)], { isClosed: true }).isReusable, null);
  }
});

test("what is no answer is refused, however it is cut, and without waiting for more of it", () => {
  const ok = "HTTP/1.1 200 OK\r\n";
  const bad: Readonly<Record<string, RegExp>> = {
    "SSH-2.0-OpenSSH_9.2\r\n": /^ProtocolError: .*not HTTP/,
    "ICY 200 OK\r\n\r\n":
      /^ProtocolError: (invalid HTTP status line:|the response is not HTTP\/1\.1: it starts with) "I/,
    "HTTP/1.1 abc\r\n\r\n": /^ProtocolError/,
    "HTTP/1.1 101 Switching\r\nUpgrade: x\r\n\r\n": /^ProtocolError/,
    [`${ok}no colon\r\n\r\n`]: /^ProtocolError: invalid HTTP header/,
    [`${ok}Content-Length: 3\r\nContent-Length: 4\r\n\r\nabcd`]: /^ProtocolError: invalid Content-Length/,
    [`${ok}Content-Length: -3\r\n\r\n`]: /^ProtocolError: invalid Content-Length/,
    [`${ok}Content-Length: 3, 4\r\n\r\nabcd`]:
      /^ProtocolError: invalid Content-Length: " 4" \(an earlier header has 3\)/,
    [`${ok}Content-Length: ${"9".repeat(20)}\r\n\r\n`]: /^ProtocolError: invalid Content-Length/,
    [`${ok}Transfer-Encoding: chunked\r\n\r\nxyz\r\n`]: /^ProtocolError: invalid chunked encoding/,
    [`${ok}Transfer-Encoding: chunked\r\n\r\n1\r\nabc0\r\n\r\n`]: /^ProtocolError: invalid chunked encoding/,
    [`${ok}Content-Length: 1\r\n\r\nab`]: /^ProtocolError: .*extra data after the response/,
    [`${ok}X: ${"y".repeat(20_000)}\r\n\r\n`]: /^HeadersTooLargeError/,
  };
  for (const [text, expected] of Object.entries(bad)) {
    fc.assert(
      fc.property(anyCuts, (cuts) => {
        assert.match(read(cut(text, cuts)).problem, expected);
      }),
      { numRuns: 25 },
    );
  }
});
