// Decides when the appends of one call of a consumer's function give up. They give up together. All times are those of `awake`.
"use strict";
const { PATIENCE_MS } = require("./backlog.cjs");
const { TICK_MS, awake, clearTimeout, setInterval } = require("./clock.cjs");
const { Deadline, makeTimeoutError } = require("./deadline.cjs");
const { STOP_MS } = require("./sent.cjs");

/** @typedef {{ hasFailed(): boolean, getAcknowledgedAt?(): number }} Waiter An append, or a producer's send, flush or close. */

class Patience {
	#reader;
	#givingUp = new AbortController();
	/** @type {Set<{ waiter: Waiter, began: number }>} */
	#waits = new Set();
	#timer = setInterval(() => this.#check(), TICK_MS).unref();
	#succeededAt = -Infinity;
	#stoppedAt = Infinity;
	/** After a stop, all waiters that have met an error count from this time. */
	#outageAt = Infinity;
	#endedAt = Infinity;
	/** It has no end, but limits the silence of each request. It aborts when the waiters give up. */
	deadline = Object.assign(new Deadline({ timeout: Infinity, signal: this.#givingUp.signal }), { limitsPauses: true });

	/** @param {{ lifetime: Deadline, hasUntil: boolean }} reader */
	constructor(reader) {
		this.#reader = reader;
	}

	/** @template T @param {Waiter} waiter @param {(deadline: Deadline) => Promise<T>} work */
	async watch(waiter, work) {
		const wait = { waiter, began: awake() };
		this.#waits.add(wait);
		try {
			const result = await work(this.deadline);
			this.#succeededAt = awake();
			return result;
		} finally {
			this.#waits.delete(wait);
		}
	}

	/** The call has ended, so its remaining waiters get STOP_MS more. */
	end() {
		this.#endedAt = awake();
		this.#check();
	}

	#check() {
		const time = awake(), { lifetime, hasUntil } = this.#reader;
		if (this.#waits.size === 0 && this.#endedAt <= time) clearTimeout(this.#timer);
		if (lifetime.isAborted) this.#stoppedAt = Math.min(this.#stoppedAt, time);
		for (const { waiter, began } of this.#waits) {
			const progressAt = Math.max(began, this.#succeededAt, waiter.getAcknowledgedAt?.() ?? began);
			// A waiter without an error may only wait for its turn, while those before it succeed.
			let graceAt = Math.max(waiter.hasFailed() ? began : progressAt, this.#stoppedAt);
			if (waiter.hasFailed()) graceAt = this.#outageAt = Math.min(this.#outageAt, graceAt);
			const isStalled = hasUntil && time - progressAt >= PATIENCE_MS;
			if (isStalled || time - Math.min(graceAt, this.#endedAt) >= STOP_MS)
				return this.#givingUp.abort(makeTimeoutError());
		}
	}
}

exports.Patience = Patience;
