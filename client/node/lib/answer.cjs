// Parses one HTTP/1.1 answer. It does no I/O: each `yield` receives the next bytes. The caller may then reuse their memory.
"use strict";
const { enlarge } = require("./memory.cjs");

const HEAD_BYTES = 64 << 10;
const BODY_BYTES = 64 << 20; // A record of 8 MiB can take six times as much in JSON.
const NO_BYTES = Buffer.alloc(0);

/** @typedef {{ status: number, headers: Partial<Record<string, string>>, body: Buffer, keepsConnection: boolean }} Answer */
/** @template T @typedef {Generator<void, T, Buffer>} Steps */

const makeError = (problem = "is not HTTP") => new Error(`the answer ${problem}`);

/** @param {string} head */
function parseHead(head) {
	const [first, ...lines] = head.split("\r\n");
	const found = /^HTTP\/1\.([01]) ([1-5]\d\d)(?: |$)/.exec(first);
	if (!found) throw makeError();
	/** @type {Answer["headers"]} */
	const headers = Object.create(null);
	for (const line of lines) {
		const colon = line.indexOf(":");
		if (colon > 0) headers[line.slice(0, colon).toLowerCase()] ??= line.slice(colon + 1).trim();
	}
	return { status: Number(found[2]), headers, keepsConnection: found[1] === "1" && !/close/i.test(headers.connection ?? "") };
}

class AnswerParser {
	#input;
	/** @type {Buffer} It is borrowed, and the answer passes it on. */
	#body = NO_BYTES;
	#size = 0;

	/** @param {Buffer} input The first bytes of the answer. */
	constructor(input) {
		this.#input = input;
	}

	/** @returns {Steps<Answer>} */
	*parse() {
		if (!"HTTP/".startsWith(this.#input.toString("latin1", 0, 5))) throw makeError();
		let head;
		do head = parseHead(yield* this.#takeUntil("\r\n\r\n"));
		while (head.status < 200);
		const { status, headers } = head;
		if (status !== 204 && status !== 304) {
			if (/chunked/i.test(headers["transfer-encoding"] ?? "")) yield* this.#takeChunks();
			else if (headers["content-length"]) yield* this.#takeBody(headers["content-length"], 10);
			else if (status < 300) throw makeError("has no length, so it may be cut");
			else return { status, headers, body: Buffer.from(this.#input), keepsConnection: false };
		}
		const keepsConnection = head.keepsConnection && this.#input.length === 0;
		return { status, headers, body: this.#body.subarray(0, this.#size), keepsConnection };
	}

	/** Returns the text before the mark, and drops the mark. @param {string} mark @returns {Steps<string>} */
	*#takeUntil(mark) {
		let end;
		while ((end = this.#input.indexOf(mark)) < 0) {
			if (this.#input.length >= HEAD_BYTES) throw makeError();
			this.#input = Buffer.concat([Buffer.from(this.#input), yield]);
		}
		const text = this.#input.toString("latin1", 0, end);
		this.#input = this.#input.subarray(end + mark.length);
		return text;
	}

	/** Adds as many bytes to the body as the digits say. @param {string} digits @param {10 | 16} base @returns {Steps<void>} */
	*#takeBody(digits, base) {
		if (!(base === 10 ? /^\d+$/ : /^[\da-f]+$/i).test(digits)) throw makeError();
		const end = this.#size + parseInt(digits, base);
		if (end > BODY_BYTES) throw makeError("is too large");
		if (end > this.#body.length) this.#body = enlarge(this.#body, this.#size, end);
		for (; ; this.#input = yield) {
			const count = this.#input.copy(this.#body, this.#size, 0, end - this.#size);
			this.#input = this.#input.subarray(count);
			this.#size += count;
			if (this.#size === end) return;
		}
	}

	/** @returns {Steps<void>} */
	*#takeChunks() {
		for (;;) {
			const digits = (yield* this.#takeUntil("\r\n")).split(";")[0].trim();
			if (/^0+$/.test(digits)) break;
			yield* this.#takeBody(digits, 16);
			if (yield* this.#takeUntil("\r\n")) throw makeError();
		}
		while (yield* this.#takeUntil("\r\n")) continue; // Skip the trailers.
	}
}

module.exports = { AnswerParser };
