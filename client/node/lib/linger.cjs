// Lets records gather for a follower at the end of the log.
"use strict";
const { TIMER_MAX_MS } = require("./deadline.cjs");

const FILE_LINGER_MS = 250; // Without a linger, each record of a steady stream costs a save, which wears out the disk.
const LINGER_REPORT_MS = 25_000; // The broker needs a position each minute, and a connection is reused for 30 s.

/** @param {number | undefined} ms @param {boolean} hasFile */
function chooseLinger(ms, hasFile) {
	if (ms === undefined) return hasFile ? FILE_LINGER_MS : 0;
	if (typeof ms === "number" && ms >= 0 && ms <= TIMER_MAX_MS) return ms;
	throw new RangeError(`linger must be a number of milliseconds from 0 to ${TIMER_MAX_MS}, such as 1000`);
}

module.exports = { LINGER_REPORT_MS, chooseLinger };
