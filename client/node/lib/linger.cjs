// Lets records gather for a follower at the end of the log. Without the option, it warns once of frequent saves.
"use strict";
const { now } = require("./clock.cjs");
const { TIMER_MAX_MS } = require("./deadline.cjs");

const MANY_SAVES = 1200; // This many in a minute cause the warning.

class Linger {
	#gateway;
	#ms;
	#path;
	#saves = 0;
	#minuteEnd = -Infinity;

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
	 */
	async wait(deadline, arrival) {
		if (this.#ms !== undefined) {
			const left = arrival + this.#ms - now();
			if (left > 0) await deadline.sleep(left);
		} else if (this.#path && this.#saves < MANY_SAVES) {
			this.#countSave(arrival);
		}
	}

	/** @param {number} arrival */
	#countSave(arrival) {
		if (arrival >= this.#minuteEnd) {
			this.#minuteEnd = arrival + 60_000;
			this.#saves = 0;
		}
		this.#saves++;
		if (this.#saves < MANY_SAVES) return;
		const { name, warn } = this.#gateway;
		warn(`${name}: saved ${this.#path} ${MANY_SAVES} times within a minute, which wears out the disk; `
			+ "pass { linger: 1000 } to gather records for a second, or 0 to silence this warning");
	}
}

module.exports = { Linger };
