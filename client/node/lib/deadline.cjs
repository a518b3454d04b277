// The time that one call may take, and the signal that ends it early.
"use strict";
const { checkOptions } = require("./encode.cjs");

const TIMER_MAX_MS = 2 ** 31 - 1;

/**
 * All waits on one signal share one listener, because Node.js warns of a leak above ten.
 * @type {WeakMap<AbortSignal, Set<(reason: unknown) => void>>}
 */
const waitsBySignal = new WeakMap();

/** @param {AbortSignal} signal */
function getWaits(signal) {
	const known = waitsBySignal.get(signal);
	if (known) return known;
	const waits = new Set();
	waitsBySignal.set(signal, waits);
	signal.addEventListener("abort", () => waits.forEach((reject) => reject(signal.reason)), { once: true });
	return waits;
}

const makeTimeoutError = () => new DOMException("timed out", "TimeoutError");

class Deadline {
	#end;
	#signal;

	/**
	 * @param {import("../index.cjs").WaitOptions} options
	 * @param {boolean} isBackground The waits of background work keep no program alive.
	 */
	constructor(options, isBackground = false) {
		checkOptions(options);
		const { timeout = 5000, signal } = options;
		if (typeof timeout !== "number" || !(timeout >= 0))
			throw new RangeError("timeout must be a number of milliseconds, or Infinity");
		if (signal !== undefined && typeof signal?.aborted !== "boolean")
			throw new TypeError("signal must be an AbortSignal");
		this.#end = performance.now() + timeout;
		this.#signal = signal;
		this.isBackground = isBackground;
	}

	/** The milliseconds that are left. */
	get left() {
		return this.#end - performance.now();
	}

	get isAborted() {
		return this.#signal?.aborted ?? false;
	}

	throwIfOver() {
		if (this.#signal?.aborted) throw this.#signal.reason;
		if (this.left <= 0) throw makeTimeoutError();
	}

	/**
	 * Settles like the promise, but rejects after `ms` or when the signal aborts. The caller then undoes the work.
	 * @template T
	 * @param {Promise<T>} promise
	 * @returns {Promise<T>}
	 */
	race(promise, ms = this.left) {
		return new Promise((resolve, reject) => {
			const waits = this.#signal && getWaits(this.#signal);
			/** @param {unknown} reason */
			const fail = (reason) => {
				release();
				reject(reason);
			};
			const release = () => {
				clearTimeout(timer);
				waits?.delete(fail);
			};
			// A wait without end needs a timer too, to keep the program alive.
			// setImmediate first lets the loop read an answer that arrived while it was blocked.
			const timer = ms > TIMER_MAX_MS
				? setInterval(() => {}, TIMER_MAX_MS)
				: setTimeout(() => setImmediate(fail, makeTimeoutError()), Math.max(1, Math.ceil(ms)));
			if (this.isBackground) timer.unref();
			waits?.add(fail);
			promise.then((value) => {
				release();
				resolve(value);
			}, fail);
			if (this.#signal?.aborted) fail(this.#signal.reason);
		});
	}

	/** Resolves after `ms`, or earlier when the signal aborts. @param {number} ms */
	async sleep(ms) {
		await this.race(new Promise(() => {}), ms).catch(() => {});
	}
}

module.exports = { Deadline };
