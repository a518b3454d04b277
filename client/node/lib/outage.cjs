// The warnings and pauses of requests that wait through an outage.
"use strict";
const { clearTimeout, now, setInterval } = require("./clock.cjs");

const WARNING_MS = 10_000;
const FIRST_PAUSE_MS = 50;

/** @param {number} ms */
const lengthenPause = (ms) => Math.min(2 * ms, 1000);

/** All requests that share this object give one warning in WARNING_MS. */
class OutageLog {
	#gateway;
	#quietUntil = 0;
	#hasWarned = false;

	/** @param {{ name: string, warn: (text: string) => void }} gateway */
	constructor(gateway) {
		this.#gateway = gateway;
	}

	/** @param {Error} error */
	noteRetry(error) {
		this.#warn(`${error.message}; retrying`);
	}

	/** Warns while an attempt has no answer, and of the end of an outage. @template T @param {Promise<T>} attempt */
	async watch(attempt) {
		const timer = setInterval(() => this.#warn(`${this.#gateway.name}: no answer; waiting`), WARNING_MS);
		const result = await attempt.finally(() => clearTimeout(timer));
		this.noteAnswer();
		return result;
	}

	/** @param {string} name The topic that has answered. */
	noteAnswer(name = this.#gateway.name) {
		if (!this.#hasWarned) return;
		this.#hasWarned = false;
		this.#gateway.warn(`${name}: the gateway answers again`);
	}

	/** Lets the next retry warn at once. */
	endQuiet() {
		this.#quietUntil = 0;
	}

	/** @param {string} text */
	#warn(text) {
		if (now() < this.#quietUntil) return;
		this.#quietUntil = now() + WARNING_MS;
		this.#hasWarned = true;
		this.#gateway.warn(text);
	}
}

exports.FIRST_PAUSE_MS = FIRST_PAUSE_MS;
exports.OutageLog = OutageLog;
exports.lengthenPause = lengthenPause;
