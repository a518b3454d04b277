// Lends large buffers for requests and answers. A new one costs a page fault for each 4 KiB, and time of the garbage collector.
"use strict";

const SMALL_BYTES = 16 << 10;

/** @type {WeakSet<ArrayBufferLike>} */
const lent = new WeakSet();
/** @type {WeakRef<Map<number, ArrayBufferLike[]>> | undefined} The returned buffers by size. A full collection frees them. */
let spares;

/** @param {number} capacity */
function getSpares(capacity) {
	let all = spares?.deref();
	if (!all) spares = new WeakRef(all = new Map());
	return all.getOrInsert(capacity, []);
}

/** Returns a buffer of at least this size, with any content. The caller need not give it back. @param {number} size */
function borrow(size) {
	if (size <= SMALL_BYTES) return Buffer.allocUnsafe(size);
	const capacity = 2 ** Math.ceil(Math.log2(size));
	const memory = getSpares(capacity).pop() ?? Buffer.allocUnsafeSlow(capacity).buffer;
	lent.add(memory);
	return Buffer.from(memory);
}

/** Nothing may use the memory afterwards, not even a socket. @param {Buffer} bytes A borrowed buffer, or a part of it. */
function giveBack({ buffer }) {
	if (lent.delete(buffer)) getSpares(buffer.byteLength).push(buffer);
}

/**
 * Exchanges a buffer for one of at least `size`, which begins with the same `used` bytes.
 * @param {Buffer} bytes @param {number} used @param {number} size
 */
function enlarge(bytes, used, size) {
	const larger = borrow(size);
	bytes.copy(larger, 0, 0, used);
	giveBack(bytes);
	return larger;
}

module.exports = { borrow, enlarge, giveBack };
