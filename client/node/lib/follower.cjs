// Follows a topic without end, and saves the position after each batch.
"use strict";
const { Deadline, watch } = require("./deadline.cjs");
const symbols = require("./dispose.cjs");
const { checkInteger, checkPartitions, encodeSince } = require("./encode.cjs");
const { LogbrokerError, Refused, Unavailable } = require("./errors.cjs");
const { checkOptions } = require("./options.cjs");
const { PositionFile, isPosition } = require("./position.cjs");
const { encodePosition, fetchPage } = require("./read.cjs");

const NO_POSITION = "-1";
const LONG_POLL_SECONDS = 10; // Some proxies end a request after 15 s.

class Follower {
	#gateway;
	#file;
	#position;
	#since;
	#partitions;
	#limit;
	#signal;
	#stopping = new AbortController();
	#deadline = new Deadline({ timeout: Infinity, signal: this.#stopping.signal });
	/** @type {AsyncGenerator<import("../index.cjs").Batch, void> | undefined} */
	#loop;
	/** The first request does not wait for records, so it reports closed partitions at once. */
	#pollSeconds = 0;
	#closed = "";

	/** @param {import("./gateway.cjs").Gateway} gateway @param {import("../index.cjs").FollowOptions} options */
	constructor(gateway, options) {
		const { file, position, since, partitions, limit = 500, signal } = checkOptions("follow", options);
		if (file !== undefined && position !== undefined) throw new TypeError("give a file or a position, not both");
		if (file === "" || options?.file === null) throw new TypeError("file must not be empty or null");
		if (position !== undefined && (typeof position !== "string" || !isPosition(position.trim())))
			throw new TypeError("position must be the position of an earlier batch");
		this.#gateway = gateway;
		this.#file = file === undefined ? undefined : new PositionFile(file);
		this.#position = position?.trim() ?? NO_POSITION;
		this.#since = encodeSince(since);
		this.#partitions = partitions === undefined ? "" : `&partitions=${checkPartitions(partitions)}`;
		this.#limit = checkInteger("limit", limit, 1);
		this.#signal = signal;
	}

	stop() {
		this.#stopping.abort();
	}

	async [symbols.asyncDispose]() {
		this.stop();
		await this.#loop?.return();
	}

	[Symbol.asyncIterator]() {
		/** @type {AsyncGenerator<import("../index.cjs").Batch, void>} */
		const loop = this.#iterate(() => { this.#loop = loop; });
		// A generator runs these methods only after a pending `next`, which does not end while the topic is idle.
		for (const name of /** @type {const} */ (["return", "throw"])) {
			const leave = loop[name].bind(loop);
			loop[name] = (/** @type {undefined} */ value) => {
				if (this.#loop === loop) this.stop();
				return leave(value);
			};
		}
		return loop;
	}

	/** @param {() => void} onStart */
	async *#iterate(onStart) {
		if (this.#loop) throw new LogbrokerError("a follower can be iterated only once; call follow again");
		onStart();
		const unwatch = this.#signal && watch(this.#signal, () => this.stop());
		if (this.#signal?.aborted) this.stop();
		try {
			this.#position = await this.#file?.open() ?? this.#position;
			yield* this.#readBatches();
		} finally {
			unwatch?.();
			this.#gateway.close();
			await this.#file?.close();
		}
	}

	async *#readBatches() {
		const { name, warn } = this.#gateway;
		let skipped = 0;
		for (let page; (page = await this.#nextPage());) {
			if (page.skipped > 0)
				warn(`${name}: skipped ${page.skipped} records that retention has removed`);
			if (page.closed && page.closed !== this.#closed)
				warn(`${name}: these partitions are closed, so their records come later: ${page.closed}`);
			this.#closed = page.closed;
			skipped += page.skipped;
			if (page.records.length > 0) {
				yield Object.assign(page.records, { position: page.position, skipped });
				skipped = 0;
			}
			if (page.position !== this.#position) await this.#file?.save(page.position);
			this.#position = page.position;
		}
	}

	/** Returns nothing after `stop`. */
	async #nextPage() {
		try {
			const page = await this.#gateway.insist(this.#deadline,
				(live) => this.#fetchPage(live), (error) => this.#noteFailure(error), this.#pollSeconds);
			this.#pollSeconds = LONG_POLL_SECONDS;
			return page;
		} catch (error) {
			if (this.#deadline.isAborted) return undefined;
			throw error;
		}
	}

	/**
	 * Without a position, this fetches only the start position. It is saved first, so that a restart cannot move it.
	 * @param {string} live
	 */
	#fetchPage(live) {
		const range = this.#position === NO_POSITION
			? `${this.#since}&limit=0`
			: `${encodePosition(this.#position)}&limit=${this.#limit}${live}`;
		return fetchPage(this.#gateway, `&on_gap=earliest${this.#partitions}${range}`, this.#deadline);
	}

	/** @param {LogbrokerError} error */
	#noteFailure(error) {
		if (error instanceof Refused && this.#file && this.#position !== NO_POSITION) {
			const hint = error.status === 409 ? "; delete that file to start again" : "";
			throw new Refused(`${error.message} (the position is in ${this.#file.path}${hint})`, error.status);
		}
		if (!(error instanceof Unavailable)) throw error;
	}
}

module.exports = { Follower };
