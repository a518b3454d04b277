// One call of a consumer's function. It owns the appends that begin in it without a timeout or a signal of their own.
// Those to the consumer's gateway wait through outages, and the consumer waits for those that the function leaves unfinished.
//
// Sockets, timers and a producer's background work keep the async context in which they began. So a call owns nothing after its
// end, and a `warn` function runs outside each call.
"use strict";
const { AsyncLocalStorage } = process.getBuiltinModule("node:async_hooks");
const { announceRepeat } = require("./advice.cjs");
const { isRecordGood } = require("./blame.cjs");
const { poll } = require("./clock.cjs");
const { LogbrokerError, MAY_BE_STORED, OutcomeUnknown, Refused, Unavailable } = require("./errors.cjs");
const { FIRST_PAUSE_MS, lengthenPause } = require("./outage.cjs");
const { Patience } = require("./patience.cjs");

const UNKNOWN_TRIES_MAX = 4;

/**
 * @import { WaitOptions } from "../index.cjs"
 * @import { Deadline } from "./deadline.cjs"
 * @import { Gateway } from "./gateway.cjs"
 */

/**
 * @typedef {object} Owner All calls of one consumer share this.
 * @property {Gateway} gateway
 * @property {Deadline} lifetime It aborts at `stop`.
 * @property {boolean} hasUntil
 * @property {import("./outage.cjs").OutageLog} outages
 * @property {WeakSet<Gateway>} optional The program has survived a failure of these topics on other gateways.
 */

/** @type {import("node:async_hooks").AsyncLocalStorage<Call | undefined>} */
const context = new AsyncLocalStorage();

/** Returns the call that owns an append with these options. @param {WaitOptions | undefined} options */
function findCall(options) {
	const call = context.getStore();
	return call?.isOpen && options?.timeout === undefined && !options?.signal ? call : undefined;
}

/**
 * Notes the error of any append, and returns it. The function may throw another error that has only its text.
 * A 409 is left out, because it is an ordinary answer to `expect`.
 * @param {Gateway} gateway @param {unknown} error
 */
function noteFailure(gateway, error) {
	const call = context.getStore();
	const isConflict = error instanceof Refused && error.status === 409;
	if (call?.shares(gateway) && isRecordGood(error) && !isConflict) call.excuse = error;
	return error;
}

/** @param {(text: string) => Promise<void>} warn @returns {typeof warn} */
const keepOutsideCalls = (warn) => (text) => context.run(undefined, warn, text);

/** Throws Unavailable unless the gateway answers. A refusal is an answer. @param {Gateway} gateway @param {Deadline} deadline */
async function probe(gateway, deadline) {
	await gateway.attempt("", undefined, deadline).catch((error) => {
		if (error instanceof Unavailable) throw error;
	});
}

class Call {
	#owner;
	/** @type {Patience | undefined} */
	#patience;
	#unfinished = 0;
	#hasRejection = false;
	/** @type {((value?: unknown) => void) | undefined} It is set once the function has returned. */
	#wake;
	isOpen = true;
	/** An append has given up. */
	isAbandoned = false;
	/** @type {unknown} An append's error that forbids the save. The consumer has warned of it. */
	failure;
	/** @type {unknown} An append's error that no record can have caused. */
	excuse;

	/** @param {Owner} owner */
	constructor(owner) {
		this.#owner = owner;
	}

	/** @template T, U @param {(argument: T) => U} work @param {T} argument */
	run(work, argument) {
		return context.run(this, work, argument);
	}

	/** Does a topic use the consumer's gateway? @param {Gateway} gateway */
	shares(gateway) {
		return gateway.address === this.#owner.gateway.address;
	}

	/**
	 * Notes an append for `finish`. The program gets a promise of its own, whose rejection can count as unhandled.
	 * @template T
	 * @param {Gateway} gateway @param {Promise<T>} append
	 */
	track(gateway, append) {
		if (this.#owner.optional.has(gateway)) return append;
		const result = this.#count(append).catch((error) => {
			// A bad argument has failed before the function returned, however late its promise reports that.
			const isLeft = this.#wake && error instanceof LogbrokerError;
			if (!this.shares(gateway)) {
				if (isLeft) this.#owner.optional.add(gateway);
			} else if (isLeft || this.isAbandoned) {
				this.#fail(error);
				result.catch(() => {}); // The consumer reports the failure.
			}
			throw error;
		});
		return result;
	}

	/**
	 * Runs work that waits for the consumer's gateway, and abandons the call if that work gives up.
	 * @template T
	 * @param {import("./patience.cjs").Waiter} waiter @param {(deadline: Deadline) => Promise<T>} work
	 */
	wait(waiter, work) {
		const patience = this.#patience ??= new Patience(this.#owner);
		return this.#count(patience.watch(waiter, work).catch((error) => {
			if (this.isOpen && patience.deadline.isAborted) {
				this.isAbandoned = true;
				this.#fail(error);
			}
			throw error;
		}));
	}

	/**
	 * Repeats a POST through an outage. After an unknown outcome, a GET must first get an answer, so that a proxy's errors use
	 * up no tries.
	 * @param {Gateway} gateway @param {string} suffix @param {Buffer[]} body @param {boolean} mayResend
	 */
	post(gateway, suffix, body, mayResend) {
		/** @type {Error | undefined} */
		let problem;
		return this.wait({ hasFailed: () => problem !== undefined }, async (deadline) => {
			let unknownTries = 0;
			for (let pause = FIRST_PAUSE_MS; ; pause = lengthenPause(pause)) {
				try {
					if (unknownTries > 0) await probe(gateway, deadline);
					if (unknownTries > 0 && !this.isOpen) break;
					const answer = await gateway.attempt(suffix, body, deadline);
					if (problem) this.#owner.outages.noteAnswer(gateway.name);
					return answer;
				} catch (error) {
					if (!(error instanceof LogbrokerError)) throw error;
					const isUnavailable = error instanceof Unavailable;
					const isUnknown = error instanceof OutcomeUnknown;
					// The error of an interrupted try would hide the real cause.
					if (!problem || !isUnavailable || !deadline.isAborted) problem = error;
					if (isUnknown) unknownTries++;
					const isSpent = unknownTries >= (mayResend && this.isOpen ? UNKNOWN_TRIES_MAX : 1);
					if (!(isUnavailable || isUnknown) || isSpent || deadline.isAborted) break;
					this.#owner.outages.noteRetry(error);
				}
				await deadline.sleep(pause);
			}
			if (unknownTries === 0 || problem instanceof OutcomeUnknown) throw problem;
			throw new OutcomeUnknown(problem?.message + MAY_BE_STORED, { cause: problem });
		});
	}

	get needsFinish() {
		return this.#unfinished > 0 || this.#hasRejection || this.isAbandoned;
	}

	/** Waits for the unfinished appends, and for those that follow them at once. Throws if the position must not be saved. */
	async finish() {
		this.#wake = () => {};
		do {
			if (this.#unfinished > 0) await new Promise((resolve) => this.#wake = resolve);
			await poll(); // An unhandled rejection ends the program here, before the save.
		} while (this.#unfinished > 0);
		if (this.failure) throw this.failure;
	}

	end() {
		this.isOpen = false;
		this.#patience?.end();
	}

	/** @template T @param {Promise<T>} work */
	async #count(work) {
		this.#unfinished++;
		try {
			return await work;
		} catch (error) {
			this.#hasRejection = true;
			throw error;
		} finally {
			if (--this.#unfinished === 0) this.#wake?.();
		}
	}

	/** Warns at once, because a promise of the program may pass the error on and end the process. @param {unknown} error */
	#fail(error) {
		if (this.failure) return;
		this.failure = error;
		announceRepeat(this.#owner.gateway, error);
	}
}

exports.Call = Call;
exports.findCall = findCall;
exports.keepOutsideCalls = keepOutsideCalls;
exports.noteFailure = noteFailure;
