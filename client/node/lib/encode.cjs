// Checks the caller's arguments, and turns them into bodies and query parameters.
"use strict";

const KEY_BYTES_MAX = 1024;

/** @import { Ack, Data } from "../index.cjs" */

/** @param {string} name @param {number} value @param {number} min */
function checkInteger(name, value, min = 0) {
	if (!Number.isSafeInteger(value) || value < min) throw new RangeError(`${name} must be a whole number of at least ${min}`);
	return value;
}

/**
 * Text and bytes are iterable too, but they are one value and not a list.
 * @template T
 * @param {string} name @param {Iterable<T>} values
 */
function toArray(name, values) {
	if (typeof values !== "object" || ArrayBuffer.isView(values) || !values?.[Symbol.iterator])
		throw new TypeError(`${name} must be an array or another iterable`);
	return [...values];
}

/** @param {string} name @param {Data} data */
function countBytes(name, data) {
	if (typeof data !== "string" && !ArrayBuffer.isView(data)) throw new TypeError(`${name} must be a string or a Uint8Array`);
	return Buffer.byteLength(data);
}

/** Returns a copy of the data after its length. @param {Data} data @param {number} size */
function frame(data, size) {
	const framed = Buffer.allocUnsafe(4 + size);
	framed.writeUInt32BE(size);
	if (typeof data === "string") framed.write(data, 4);
	else framed.set(new Uint8Array(data.buffer, data.byteOffset, size), 4);
	return framed;
}

/** @param {Data} record */
function frameRecord(record) {
	const size = countBytes("a record", record);
	if (size === 0) throw new RangeError("a record must have at least 1 byte");
	return frame(record, size);
}

/** @param {Data} key */
function frameKey(key) {
	const size = countBytes("a key", key);
	if (size > KEY_BYTES_MAX) throw new RangeError(`a key must have at most ${KEY_BYTES_MAX} bytes`);
	return frame(key, size);
}

/** @param {Data} key */
function encodeKey(key) {
	return `&key=${frameKey(key).toString("hex", 4).replace(/../g, "%$&")}`;
}

/** @param {Ack} ack */
function encodeAck(ack = "written") {
	if (ack !== "written" && ack !== "forced") throw new TypeError('ack must be "written" or "forced"');
	return ack === "forced" ? "&ack=forced" : "";
}

/** @param {string | Date | undefined} since */
function encodeSince(since) {
	if (since === undefined) return "";
	if (since === "now") return "&offset=now"; // As a time, "now" would be exact only to a second.
	if (typeof since === "string" && since !== "") return `&since=${encodeURIComponent(since)}`;
	if (since instanceof Date && !Number.isNaN(since.getTime()))
		return `&since=%40${(Math.max(0, since.getTime()) / 1000).toFixed(3)}`;
	throw new TypeError('since must be a valid Date, or text such as "5m"');
}

/** @param {Iterable<number> | undefined} partitions */
function checkPartitions(partitions) {
	if (partitions === undefined) return undefined;
	const numbers = toArray("partitions", partitions).map((partition) => checkInteger("a partition", partition));
	if (numbers.length === 0) throw new RangeError("partitions must not be empty");
	return [...new Set(numbers)];
}

/** Copies bytes out of the pool of Node.js, where a small Buffer keeps a whole slab alive. @param {Buffer} bytes */
function unpool(bytes, capacity = bytes.length) {
	const copy = Buffer.allocUnsafeSlow(capacity);
	bytes.copy(copy);
	return copy;
}

module.exports = { checkInteger, checkPartitions, encodeAck, encodeKey, encodeSince, frameKey, frameRecord, toArray, unpool };
