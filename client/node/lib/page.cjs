// Fetches and decodes pages of records.
"use strict";
const { workerThreads } = require("#builtins");
const { LogbrokerError } = require("./errors.cjs");
const { needsNewerGateway } = require("./gateway.cjs");

const HEADER_BYTES = 20; // A binary record begins with its partition, offset, checksum and size.
// Small records share copies of this size, so that one that the program keeps does not keep its whole page.
// A transfer to a worker would empty them all. Only Node.js can forbid that, as it does for its own pool.
const SLAB_BYTES = process.versions.bun || process.versions.deno ? 0 : 8192;
const LONG_POLL_SECONDS = 10; // Some proxies end a request after 15 s.

/**
 * @import { StoredRecord } from "../index.cjs"
 * @import { Deadline } from "./deadline.cjs"
 * @import { Gateway } from "./gateway.cjs"
 * @typedef {{ records: StoredRecord[], checksums: number[] }} Records Only the binary framing has checksums, as signed numbers.
 */

/** @param {Gateway} gateway @param {unknown} [cause] */
function makeForeignAnswerError(gateway, cause) {
	return new LogbrokerError(`${gateway.name}: the answer is not from a topic of loggateway; check the URL`, { cause });
}

/** @param {Buffer} body @returns {Records} */
function decodeBinary(body) {
	const buffer = /** @type {ArrayBuffer} */ (body.buffer);
	const { byteOffset, length } = body, view = new DataView(buffer, byteOffset, length), records = [], checksums = [];
	for (let at = 0, slab = buffer, slabStart = 0, slabEnd = 0; at < length;) {
		const partition = view.getInt32(at), offset = view.getUint32(at + 4) * 2 ** 32 + view.getUint32(at + 8);
		const size = view.getUint32(at + 16), start = at + HEADER_BYTES;
		checksums.push(view.getInt32(at + 12));
		at = start + size;
		if (at > length || size === 0 || partition < 0 || offset > Number.MAX_SAFE_INTEGER)
			throw new RangeError("a record is cut or malformed");
		const isShared = size < SLAB_BYTES / 2;
		if (at > slabEnd || !isShared) {
			slabStart = start;
			slabEnd = isShared ? Math.min(length, start + SLAB_BYTES) : at;
			slab = buffer.slice(byteOffset + slabStart, byteOffset + slabEnd);
			if (isShared) workerThreads.markAsUntransferable(slab);
		}
		records.push({ partition, offset, data: Buffer.from(slab, start - slabStart, size) });
	}
	return { records, checksums };
}

/** @param {Buffer} body @returns {Records} */
function decodeLines(body) {
	const records = body.length === 0 ? [] : body.toString().trimEnd().split("\n").map((line) => {
		const { partition, offset, payload, payload_base64: base64 } = JSON.parse(line);
		return { partition, offset, data: payload === undefined ? Buffer.from(base64, "base64") : Buffer.from(payload) };
	});
	return { records, checksums: [] };
}

/** The pages of one read, follower or consumer. */
class Pages {
	#gateway;
	#reader;
	#isBinary = true;
	/** The partitions that were closed at the last report, as in "0,2". */
	closed = "";

	/** @param {Gateway} gateway @param {string} reader The result of encodeReader. */
	constructor(gateway, reader = "") {
		this.#gateway = gateway;
		this.#reader = reader;
	}

	/**
	 * Makes one attempt.
	 * @param {string} query @param {Deadline} deadline @param {boolean} mayBeOld True if a gateway of 1.3.0 can serve it.
	 */
	async fetch(query, deadline, mayBeOld) {
		const { headers, body } = await this.#get(query, deadline).catch((error) => {
			if (!mayBeOld || !needsNewerGateway(error)) throw error;
			this.#isBinary = false;
			return this.#get(query, deadline);
		});
		const position = headers["stream-next-offset"];
		if (typeof position !== "string") throw makeForeignAnswerError(this.#gateway);
		try {
			const { records, checksums } = this.#isBinary ? decodeBinary(body) : decodeLines(body);
			return {
				records,
				checksums,
				position,
				skipped: Number(headers["logbroker-skipped"] ?? 0),
				closed: headers["logbroker-closed-partitions"] ?? "",
				isUpToDate: "stream-up-to-date" in headers,
			};
		} catch (cause) {
			throw makeForeignAnswerError(this.#gateway, cause);
		}
	}

	/** Warns of partitions that have closed. @param {{ closed: string }} page */
	report({ closed }) {
		const { name, warn } = this.#gateway;
		if (closed && closed !== this.closed)
			warn(`${name}: these partitions are closed or at a gap: ${closed}; `
				+ "if this lasts, see the broker's log, which has the logbroker seek command for a gap");
		this.closed = closed;
	}

	/** @param {string} query @param {Deadline} deadline */
	#get(query, deadline) {
		const framing = this.#isBinary ? `binary${this.#reader}` : "jsonl";
		return this.#gateway.attempt(`/records?framing=${framing}${query}`, undefined, deadline);
	}
}

module.exports = { LONG_POLL_SECONDS, Pages, makeForeignAnswerError };
