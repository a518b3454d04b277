// Lets records gather for a follower at the end of the log, and warns once of frequent saves.
"use strict";
const { now } = require("./clock.cjs");
const { TIMER_MAX_MS } = require("./deadline.cjs");

const MANY_SAVES = 1200; // This many in one period cause the warning.
const PERIOD_MS = 600_000;

class Linger {
	#gateway;
	#ms;
	#path;
	#saves = 0;
	#periodEnd = -Infinity;

	/** @param {import("./gateway.cjs").Gateway} gateway @param {number | undefined} ms @param {string | undefined} path */
	constructor(gateway, ms, path) {
		const isValid = typeof ms === "number" && ms >= 0 && ms <= TIMER_MAX_MS;
		if (ms !== undefined && !isValid)
			throw new RangeError(`linger must be a number of milliseconds from 0 to ${TIMER_MAX_MS}, such as 1000`);
		this.#gateway = gateway;
		this.#ms = ms;
		this.#path = path;
	}

	/**
	 * Call this after saving a batch that reached the end of the log.
	 * @param {import("./deadline.cjs").Deadline} deadline @param {number} arrival The clock's time of that batch.
	 * @param {boolean} isFull
	 */
	async wait(deadline, arrival, isFull) {
		if (this.#path && this.#ms !== 0 && this.#saves < MANY_SAVES) this.#countSave(arrival, isFull);
		if (this.#ms === undefined || isFull) return;
		const left = arrival + this.#ms - now();
		if (left > 0) await deadline.sleep(left);
	}

	/** @param {number} arrival @param {boolean} isFull */
	#countSave(arrival, isFull) {
		if (arrival >= this.#periodEnd) {
			this.#periodEnd = arrival + PERIOD_MS;
			this.#saves = 0;
		}
		this.#saves++;
		if (this.#saves < MANY_SAVES) return;
		const { name, warn } = this.#gateway;
		warn(`${name}: saved ${this.#path} ${MANY_SAVES} times within ten minutes, which wears out the disk; `
			+ `${this.#advise(isFull)}; a linger of 0 silences this warning`);
	}

	/** @param {boolean} isFull */
	#advise(isFull) {
		if (this.#ms && this.#ms >= 1000) return "full batches do not linger, so raise the limit";
		let advice = "pass { linger: 1000 } to gather records for a second";
		if (isFull) advice = `raise the limit and ${advice}`;
		return this.#ms ? `the linger is only ${this.#ms}ms, so ${advice}` : advice;
	}
}

module.exports = { Linger };
