// Checks records and keys, and writes each after its length, as the body of a POST has them.
"use strict";
const { borrow } = require("./memory.cjs");

const KEY_BYTES_MAX = 1024;
const LENGTH_BYTES = 4;

/** @import { Data } from "../index.cjs" */

/** @param {string} name @param {Data} data */
function countBytes(name, data) {
	if (typeof data === "string") return Buffer.byteLength(data);
	if (!ArrayBuffer.isView(data)) throw new TypeError(`${name} must be a string or a Uint8Array`);
	return data.byteLength;
}

/** Returns the size of a valid record. @param {Data} record */
function measureRecord(record) {
	const size = countBytes("a record", record);
	if (size === 0) throw new RangeError("a record must have at least 1 byte");
	return size;
}

/** Returns the size of a valid key. @param {Data} key */
function measureKey(key) {
	const size = countBytes("a key", key);
	if (size > KEY_BYTES_MAX) throw new RangeError(`a key must have at most ${KEY_BYTES_MAX} bytes`);
	return size;
}

/** Returns the room that `writeRecord` needs. @param {Data} record @param {Data | undefined} key */
function measureFrames(record, key) {
	return (key === undefined ? 0 : LENGTH_BYTES + measureKey(key)) + LENGTH_BYTES + measureRecord(record);
}

/** @param {ArrayBufferView} view */
const toBytes = (view) => view instanceof Uint8Array ? view : new Uint8Array(view.buffer, view.byteOffset, view.byteLength);

/** Returns data that the caller can no longer change. Anything that is not data passes. @template T @param {T} data */
const copyData = (data) => ArrayBuffer.isView(data) ? new Uint8Array(toBytes(data)) : data;

/** @param {Buffer} target @param {number} at @param {Data} data */
function writeFrame(target, at, data) {
	const start = at + LENGTH_BYTES, size = typeof data === "string" ? target.write(data, start) : data.byteLength;
	if (typeof data !== "string") target.set(toBytes(data), start);
	target.writeUInt32BE(size, at);
	return start + size;
}

/** Returns the end of the record. @param {Buffer} target @param {number} at @param {Data} record @param {Data | undefined} key */
function writeRecord(target, at, record, key) {
	return writeFrame(target, key === undefined ? at : writeFrame(target, at, key), record);
}

/**
 * Returns a borrowed body, and the sizes of its records.
 * @param {Data[]} records @param {Data[]} [keys]
 */
function frameRecords(records, keys) {
	const sizes = records.map(measureRecord), all = keys ? sizes.concat(keys.map(measureKey)) : sizes;
	if (keys && keys.length !== records.length) throw new RangeError("there must be one key for each record");
	const body = borrow(all.reduce((sum, size) => sum + LENGTH_BYTES + size, 0));
	let end = 0;
	for (let i = 0; i < records.length; i++) end = writeRecord(body, end, records[i], keys?.[i]);
	return { body: body.subarray(0, end), sizes };
}

module.exports = { copyData, frameRecords, measureFrames, measureKey, measureRecord, toBytes, writeRecord };
