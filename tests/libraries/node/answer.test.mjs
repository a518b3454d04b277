// The parser of HTTP answers, with its input cut into pieces of every size.
import assert from "node:assert/strict";
import test from "node:test";
import { AnswerParser } from "../../../client/node/lib/answer.cjs";

function parse(text, size) {
	const bytes = Buffer.from(text.replaceAll("|", "\r\n")), parser = new AnswerParser(bytes.subarray(0, size)).parse();
	for (let at = 0; at < bytes.length; at += size) {
		const { value } = parser.next(bytes.subarray(at, at + size));
		if (value) return [value.status, String(value.body), value.keepsConnection];
	}
	return "incomplete";
}

const ok = "HTTP/1.1 200 OK|", chunked = `${ok}Transfer-Encoding: Chunked||`;
const rows = [
	[`${ok}content-LENGTH:3||abc`, [200, "abc", true]],
	[`${chunked}A;x=y|0123456789|1|a|0|Trailer: t||`, [200, "0123456789a", true]],
	["HTTP/1.1 100 Continue||HTTP/1.1 204|Connection: Close||", [204, "", false]],
	["HTTP/1.0 200 OK|Content-Length: 0||", [200, "", false]],
	["HTTP/1.1 502 Bad Gateway||", [502, "", false]],
	[`${ok}Content-Length: 4||abc`, "incomplete"],
	[`${chunked}1|a|0|`, "incomplete"],
	[`${ok}|abc`, /has no length/],
	[`${ok}Content-Length: -1||`, /is not HTTP/],
	[`${chunked}1|ab|0||`, /is not HTTP/],
	[`${chunked}fffffffff|`, /is too large/],
	["SSH-2.0|", /is not HTTP/],
];
for (const [text, expected] of rows) {
	test(`${text} gives ${expected}`, () => {
		for (let size = 1; size < 2 * text.length; size++) {
			if (expected instanceof RegExp) assert.throws(() => parse(text, size), expected);
			else assert.deepEqual(parse(text, size), expected);
		}
	});
}
