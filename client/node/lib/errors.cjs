// The library's errors and warnings. index.d.cts says what each error means.
"use strict";

/** @import * as api from "../index.cjs" */

class LogbrokerError extends Error {
	name = "LogbrokerError";
}

/** @implements {api.Refused} */
class Refused extends LogbrokerError {
	name = "Refused";

	/** @param {string} message @param {number} status */
	constructor(message, status) {
		super(message);
		this.status = status;
	}
}

class Unavailable extends LogbrokerError {
	name = "Unavailable";
}

class OutcomeUnknown extends LogbrokerError {
	name = "OutcomeUnknown";
}

/** Returns the text of any thrown value. The reason of an AbortSignal need not be an Error. @param {unknown} error */
function describe(error) {
	return String(Object(error).message ?? error).trim();
}

/** @param {string} text */
function warn(text) {
	console.error(`logbroker: ${text}`);
}

module.exports = { LogbrokerError, Refused, Unavailable, OutcomeUnknown, describe, warn };
