// Follows a topic without end, and saves the position after each batch.
"use strict";
const { Deadline } = require("./deadline.cjs");
const { checkInteger, checkOptions, checkPartitions, encodeSince } = require("./encode.cjs");
const { LogbrokerError, Refused, Unavailable, warn } = require("./errors.cjs");
const { insist } = require("./gateway.cjs");
const { PositionFile, isPosition } = require("./position.cjs");
const { encodePosition, fetchPage } = require("./read.cjs");

const NO_POSITION = "-1";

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
	#isUsed = false;
	/** The first request, and the first after a failure, do not wait for records. So they report closed partitions at once. */
	#live = "";
	#closed = "";

	/** @param {import("./gateway.cjs").Gateway} gateway @param {import("../index.cjs").FollowOptions} options */
	constructor(gateway, options) {
		checkOptions(options);
		const { file, position, since, partitions, limit = 500, signal } = options;
		if (file !== undefined && position !== undefined) throw new TypeError("give a file or a position, not both");
		if (file === "") throw new TypeError("file must not be empty");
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

	async *[Symbol.asyncIterator]() {
		if (this.#isUsed) throw new LogbrokerError("a follower can be iterated only once; call follow again");
		this.#isUsed = true;
		const stop = () => this.stop();
		this.#signal?.addEventListener("abort", stop);
		if (this.#signal?.aborted) stop();
		try {
			this.#position = await this.#file?.open() ?? this.#position;
			yield* this.#readBatches();
		} finally {
			this.#signal?.removeEventListener("abort", stop);
			this.#gateway.close();
			await this.#file?.close();
		}
	}

	async *#readBatches() {
		const { name } = this.#gateway;
		let skipped = 0;
		for (let page; (page = await this.#nextPage());) {
			if (page.skipped > 0)
				warn(`${name}: skipped ${page.skipped} records that retention removed`);
			if (page.closed !== this.#closed)
				warn(`${name}: closed partitions, whose records come later: ${page.closed || "none"}`);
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
			const page = await insist(this.#deadline, () => this.#fetchPage(), (error) => this.#noteFailure(error));
			this.#live = "&live=long-poll";
			return page;
		} catch (error) {
			if (this.#deadline.isAborted) return undefined;
			throw error;
		}
	}

	/** Without a position, this fetches only the start position. It is saved first, so that a restart cannot move it. */
	#fetchPage() {
		const range = this.#position === NO_POSITION
			? `${this.#since}&limit=0`
			: `${encodePosition(this.#position)}&limit=${this.#limit}${this.#live}`;
		return fetchPage(this.#gateway, `&on_gap=earliest${this.#partitions}${range}`, this.#deadline);
	}

	/** @param {LogbrokerError} error */
	#noteFailure(error) {
		if (error instanceof Refused && this.#file)
			throw new Refused(`${error.message} (position file: ${this.#file.path})`, error.status);
		if (!(error instanceof Unavailable)) throw error;
		this.#live = "";
	}
}

module.exports = { Follower };
