// Queues records, and delivers them in the background. One batch is in flight at a time, so each key keeps its order.
"use strict";
const { Deadline } = require("./deadline.cjs");
const { checkInteger, encodeAck, frameKey, frameRecord } = require("./encode.cjs");
const { LogbrokerError, OutcomeUnknown, Refused, Unavailable, describe, warn } = require("./errors.cjs");
const { insist } = require("./gateway.cjs");

const BATCH_BYTES = 512 << 10;
const LINGER_MS = 5; // More records can join a batch in this time.
const EXIT_MS = 5000;

/**
 * @import { Data, ProducerOptions, SendOptions, WaitOptions } from "../index.cjs"
 * @typedef {{ number: number, framing: "len32" | "pairs", bytes: Buffer }} Entry Entries are numbered in the order of `send`.
 * @typedef {{ first: number, size: number, isTaken: boolean, len32: Buffer[], pairs: Buffer[] }} Batch
 */

/** @type {Set<() => void>} The producers that have records share one listener for the end of the program. */
const exitHooks = new Set();
const runExitHooks = () => exitHooks.forEach((hook) => hook());

/** @param {unknown} error @returns {error is Refused} */
const isTooLarge = (error) => error instanceof Refused && error.status === 413;

class Producer {
	#gateway;
	#ack;
	#bufferBytes;
	/** @type {Batch[]} */
	#batches = [];
	#queuedBytes = 0;
	#queuedRecords = 0;
	#lastNumber = 0;
	/** @type {Map<Entry, (isQueued: boolean) => void>} These sends wait for room, in order. */
	#blocked = new Map();
	/** @type {Map<() => void, number>} Each flush waits for the entries up to a number. */
	#flushes = new Map();
	#endLinger = () => {};
	#isClosed = false;
	#givingUp = new AbortController();
	#background = new Deadline({ timeout: Infinity, signal: this.#givingUp.signal }, true);
	/** @type {LogbrokerError | undefined} The current batch last failed for this reason. */
	#problem;
	/** @type {{ refusal: Refused, count: number } | undefined} The next flush reports these records. */
	#dropped;
	/** @type {NodeJS.Timeout | undefined} */
	#exitTimer;

	/** @param {import("./gateway.cjs").Gateway} gateway @param {ProducerOptions} options */
	constructor(gateway, { ack, bufferBytes = 8 << 20 }) {
		this.#gateway = gateway;
		this.#ack = encodeAck(ack);
		this.#bufferBytes = checkInteger("bufferBytes", bufferBytes, 1);
	}

	/** @param {Data} record @param {SendOptions} options */
	async send(record, options = {}) {
		const { key, signal } = options;
		const deadline = new Deadline(options);
		const bytes = key === undefined ? frameRecord(record) : Buffer.concat([frameKey(key), frameRecord(record)]);
		if (this.#isClosed) throw new LogbrokerError(`${this.#gateway.name}: the producer is closed`);
		if (signal?.aborted)
			throw new Unavailable(`${this.#gateway.name}: ${describe(signal.reason)}`, { cause: signal.reason });
		/** @type {Entry} */
		const entry = { number: ++this.#lastNumber, framing: key === undefined ? "len32" : "pairs", bytes };
		if (this.#blocked.size === 0 && this.#hasRoom(entry)) this.#queue(entry);
		else await this.#waitForRoom(entry, deadline);
	}

	/** @param {WaitOptions} options */
	async flush(options = {}) {
		await this.#flush(new Deadline(options));
	}

	/** @param {WaitOptions} options */
	async close(options = {}) {
		const deadline = new Deadline(options);
		this.#isClosed = true;
		await this.#flush(deadline).finally(() => this.#giveUp());
	}

	/** @param {Deadline} deadline */
	async #flush(deadline) {
		const number = this.#lastNumber;
		let wake = () => {}, cause;
		if (!this.#isDelivered(number) && !this.#background.isAborted) {
			this.#endLinger();
			await deadline.race(new Promise((resolve) => this.#flushes.set(wake = () => resolve(null), number)))
				.catch((error) => { cause = error; });
			this.#flushes.delete(wake);
		}
		if (!this.#isDelivered(number)) throw new OutcomeUnknown(this.#describeBacklog(), { cause });
		if (this.#dropped) {
			const { refusal, count } = this.#dropped;
			this.#dropped = undefined;
			throw new Refused(`${refusal.message}; records dropped: ${count}`, refusal.status);
		}
	}

	/** An empty buffer accepts any record, even one that is larger than the buffer. @param {Entry} entry */
	#hasRoom({ bytes }) {
		return this.#queuedBytes === 0 || this.#queuedBytes + bytes.length <= this.#bufferBytes;
	}

	/** @param {number} number */
	#isDelivered(number) {
		return this.#batches.length === 0 || this.#batches[0].first > number;
	}

	#describeBacklog() {
		const reason = this.#problem?.message ?? `${this.#gateway.name}: no answer yet`;
		return `${reason}; records not acknowledged: ${this.#queuedRecords}`;
	}

	/** @param {Entry} entry @param {Deadline} deadline */
	async #waitForRoom(entry, deadline) {
		const admission = new Promise((resolve) => this.#blocked.set(entry, resolve));
		this.#endLinger();
		try {
			await deadline.race(admission);
		} catch (cause) {
			if (this.#blocked.delete(entry)) {
				this.#admitBlocked();
				throw new Unavailable(`${this.#describeBacklog()}; the producer's buffer is full`, { cause });
			}
		}
		if (!await admission)
			throw new Unavailable(`${this.#gateway.name}: the producer was closed while its buffer was full`);
	}

	#admitBlocked() {
		for (const [entry, resolve] of this.#blocked) {
			if (!this.#hasRoom(entry)) break;
			this.#blocked.delete(entry);
			this.#queue(entry);
			resolve(true);
		}
	}

	/** @param {Entry} entry */
	#queue({ number, framing, bytes }) {
		let batch = this.#batches.at(-1);
		if (!batch || batch.isTaken || batch.size + bytes.length > BATCH_BYTES)
			this.#batches.push(batch = { first: number, size: 0, isTaken: false, len32: [], pairs: [] });
		batch[framing].push(bytes);
		batch.size += bytes.length;
		this.#queuedBytes += bytes.length;
		this.#queuedRecords++;
		if (!exitHooks.has(this.#onExit)) this.#run();
	}

	/** Background delivery does not keep a program alive. When the program would exit, this timer delays the exit. */
	#onExit = () => {
		this.#exitTimer ??= setTimeout(() => {
			warn(`the program ends: ${this.#describeBacklog()}`);
			this.#giveUp();
		}, EXIT_MS);
	};

	/** Runs while there are batches. */
	async #run() {
		if (exitHooks.size === 0) process.on("beforeExit", runExitHooks);
		exitHooks.add(this.#onExit);
		try {
			while (this.#batches.length > 0) await this.#deliverBatch(this.#batches[0]);
		} catch (error) {
			if (!this.#background.isAborted) throw error;
		} finally {
			clearTimeout(this.#exitTimer);
			this.#exitTimer = undefined;
			exitHooks.delete(this.#onExit);
			if (exitHooks.size === 0) process.off("beforeExit", runExitHooks);
		}
	}

	/** @param {Batch} batch */
	async #deliverBatch(batch) {
		if (this.#batches.length === 1 && this.#flushes.size === 0 && this.#blocked.size === 0) {
			await new Promise((resolve) => {
				this.#endLinger = () => resolve(null);
				setTimeout(resolve, LINGER_MS).unref();
			});
		}
		batch.isTaken = true;
		await this.#deliver("len32", batch.len32);
		await this.#deliver("pairs", batch.pairs);
		this.#batches.shift();
		this.#queuedBytes -= batch.size;
		this.#admitBlocked();
		for (const [wake, number] of this.#flushes) if (this.#isDelivered(number)) wake();
	}

	/**
	 * A request that gets 413 has stored nothing, so halving it finds the record at fault.
	 * @param {string} framing @param {Buffer[]} records
	 */
	async #deliver(framing, records) {
		if (records.length === 0) return;
		const body = Buffer.concat(records);
		const post = () => this.#gateway.attempt(`?framing=${framing}${this.#ack}`, body, this.#background);
		try {
			await insist(this.#background, post, (error) => {
				if (isTooLarge(error)) throw error;
				this.#problem = error;
			});
		} catch (error) {
			if (!isTooLarge(error)) throw error;
			if (records.length > 1) {
				await this.#deliver(framing, records.slice(0, records.length >> 1));
				await this.#deliver(framing, records.slice(records.length >> 1));
				return;
			}
			this.#dropped = { refusal: error, count: (this.#dropped?.count ?? 0) + 1 };
			warn(`${error.message}; dropped one record`);
		}
		this.#problem = undefined;
		this.#queuedRecords -= records.length;
	}

	#giveUp() {
		this.#isClosed = true;
		this.#givingUp.abort();
		this.#gateway.close();
		for (const resolve of this.#blocked.values()) resolve(false);
		this.#blocked.clear();
		for (const wake of this.#flushes.keys()) wake();
	}
}

module.exports = { Producer };
