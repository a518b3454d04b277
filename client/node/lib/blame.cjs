// Decides whether a record can be at fault for the error of a consumer's function.
"use strict";
const { LogbrokerError, OutcomeUnknown, Refused, Unavailable } = require("./errors.cjs");

const RECORD_BYTES_MAX = 8 << 20;

/** @type {WeakSet<Refused>} The current record has not caused these refusals, although their status allows that. */
const excused = new WeakSet();

/** @param {Refused} refusal */
function excuse(refusal) {
	excused.add(refusal);
	return refusal;
}

/** Returns the error and all that it wraps or contains. @param {unknown} error */
function unwrap(error) {
	const found = new Set([error]);
	for (const each of found) {
		const { cause, errors, error: last, suppressed } = Object(each);
		for (const inner of [cause, last, suppressed, ...Array.isArray(errors) ? errors : []]) found.add(inner);
	}
	return [...found];
}

/** @param {unknown} error */
const isOutage = (error) => unwrap(error).some((each) => each instanceof Unavailable || each instanceof OutcomeUnknown);

/** @param {unknown} error */
const mayBeCausedByRecord = (error) => error instanceof Refused && [400, 413].includes(error.status) && !excused.has(error);

/** @param {unknown} error */
const isRecordGood = (error) => unwrap(error).some((each) => each instanceof LogbrokerError && !mayBeCausedByRecord(each));

/**
 * Adds the way forward if a request was too large, and none of its records is. Returns any other error unchanged.
 * @param {unknown} error @param {number[]} sizes Those of the records.
 */
function explainSize(error, sizes) {
	if (!(error instanceof Refused) || error.status !== 413 || sizes.length < 2) return error;
	if (sizes.some((size) => size >= RECORD_BYTES_MAX)) return error;
	const bytes = sizes.reduce((sum, size) => sum + size);
	return excuse(new Refused(`${error.message}; this call has ${sizes.length} records with ${bytes} bytes; `
		+ "append them in slices, or lower the limit of the consumer", 413));
}

module.exports = { excuse, explainSize, isOutage, isRecordGood };
