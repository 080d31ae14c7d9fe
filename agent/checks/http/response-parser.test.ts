import assert from "node:assert/strict";
import { test } from "node:test";
import { HttpResponseParser } from "./response-parser.js";
import { HeadersTooLargeError, ProtocolError } from "./http-errors.js";
import { fc, runs } from "../../../test/support/properties.js";

type ParseResult = {
  status: number;
  location: string | null;
  keepAliveMs: number | null;
  body: string;
  /** Null if the response is incomplete. */
  isReusable: boolean | null;
  problem: string;
};

/** Parses the chunks of a response. With `isClosed`, the server closes the connection after the last one. */
function parse(chunks: readonly Buffer[], { method = "GET", isClosed = false } = {}): ParseResult {
  const result: ParseResult = {
    status: 0,
    location: null,
    keepAliveMs: null,
    body: "",
    isReusable: null,
    problem: "",
  };
  const parser = new HttpResponseParser(method, {
    onHead: ({ status, location }, keepAliveMs) => Object.assign(result, { status, location, keepAliveMs }),
    onBody: (bytes) => (result.body += bytes.toString("latin1")),
    onEnd: (isReusable) => (result.isReusable = isReusable),
  });
  const shared = Buffer.alloc(64 * 1024);
  try {
    for (const chunk of chunks) {
      // Like a socket with a shared read buffer: the next chunk overwrites this one.
      chunk.copy(shared);
      parser.push(shared.subarray(0, chunk.length));
      shared.fill(0x78, 0, chunk.length);
    }
    if (isClosed) parser.close();
  } catch (thrown) {
    assert.ok(thrown instanceof ProtocolError || thrown instanceof HeadersTooLargeError, String(thrown));
    result.problem = `${thrown.name}: ${thrown.message}`;
  }
  return result;
}

function splitAt(text: string, offsets: readonly number[]): readonly Buffer[] {
  const bytes = Buffer.from(text, "latin1");
  const bounds = [...new Set([0, ...offsets.map((at) => at % (bytes.length + 1)), bytes.length])];
  bounds.sort((a, b) => a - b);
  return bounds.slice(1).map((end, index) => bytes.subarray(bounds[index], end));
}

const anyOffsets = fc.array(fc.nat(), { maxLength: 12 });
const anyBody = fc.oneof(
  fc.string({ unit: fc.constantFrom("a", "\r", "\n", "0", "\r\n\r\n", "HTTP/1.1 "), maxLength: 60 }),
);

/** Writes a body in each of the three framings. */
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
  test(`a body framed as ${name} is parsed correctly, however the bytes are split`, () => {
    fc.assert(
      fc.property(anyBody, fc.integer({ min: 200, max: 203 }), anyOffsets, (body, status, offsets) => {
        const interim = "HTTP/1.1 103 Early Hints\r\nlink: x\r\n\r\n";
        const head = `HTTP/1.1 ${status} OK\r\nKeep-Alive: timeout=5, max=7\r\nLocation: /a:b\r\n`;

        const result = parse(splitAt(interim + head + frame(body), offsets), {
          isClosed: name === "untilClose",
        });

        assert.deepEqual(result, {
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
 * Malformed responses that curl 7.88 or HAProxy 2.6 accepts as status 200 with the body `ok`. Libraries reject most.
 */
const MALFORMED_RESPONSES: Readonly<Record<string, string>> = {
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

for (const [name, response] of Object.entries(MALFORMED_RESPONSES)) {
  test(`a malformed response is accepted, however the bytes are split: ${name}`, () => {
    fc.assert(
      fc.property(anyOffsets, (offsets) => {
        const { status, body, isReusable } = parse(splitAt(response, offsets));

        assert.deepEqual({ status, body, isReusable }, { status: 200, body: "ok", isReusable: true });
      }),
      runs(25),
    );
  });
}

test("responses to HEAD and with status 204 or 304 end after the headers, despite Content-Length", () => {
  const ok = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n";

  assert.equal(parse([Buffer.from(ok)], { method: "HEAD" }).isReusable, true);
  for (const status of [204, 304]) {
    assert.equal(parse([Buffer.from(ok.replace("200", String(status)))]).isReusable, true);
  }
});

test("the HTTP version and the Connection header decide whether a connection is reusable", () => {
  const isReusable = (head: string): boolean | null =>
    parse([Buffer.from(`${head}\r\nContent-Length: 0\r\n\r\n`)]).isReusable;

  assert.equal(isReusable("HTTP/1.1 200 OK"), true);
  assert.equal(isReusable("HTTP/1.1 200"), true);
  assert.equal(isReusable("HTTP/1.1 200 OK\r\nconnection: Close"), false);
  assert.equal(isReusable("HTTP/1.1 200 OK\r\nConnection: x-hop, close"), false);
  assert.equal(isReusable("HTTP/1.0 200 OK"), false);
  assert.equal(isReusable("HTTP/1.0 200 OK\r\nConnection: keep-alive"), true);
});

test("a close ends the headers if the empty line is missing", () => {
  // Patroni responds to OPTIONS like this (patroni/patroni issue 1569).
  const { status, isReusable } = parse([Buffer.from("HTTP/1.0 200 OK\r\n")], { isClosed: true });

  assert.deepEqual([status, isReusable], [200, false]);
  assert.match(
    parse([Buffer.from("HTTP/1.0 200 OK\r\nno\r\n")], { isClosed: true }).problem,
    /invalid HTTP header/,
  );
});

test("a response truncated by a close is incomplete", () => {
  for (const text of ["HTTP/1.1 200 OK", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nfour"]) {
    assert.equal(parse([Buffer.from(text)], { isClosed: true }).isReusable, null);
  }
});

test("an invalid response is rejected without waiting for more data, however the bytes are split", () => {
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
      fc.property(anyOffsets, (offsets) => {
        assert.match(parse(splitAt(text, offsets)).problem, expected);
      }),
      runs(25),
    );
  }
});
