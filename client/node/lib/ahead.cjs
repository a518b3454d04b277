// Fetches a consumer's next page while its function works on a batch.
"use strict";
const { now, poll } = require("./clock.cjs");
const { Deadline } = require("./deadline.cjs");

const AHEAD_MS = 1000; // A slower function gains nothing, and its page would grow old.
const TIMEOUT_MS = 2000; // An early request without an answer delays the usual one by at most this time.

/** @import { Page, Pages } from "./page.cjs" */

class Ahead {
	#pages;
	#signal;
	#batchBegan = -Infinity;
	/** @type {{ query: string, page: Promise<Page | undefined> } | undefined} */
	#request;

	/** @param {Pages} pages @param {AbortSignal} signal It aborts at the end of the run. */
	constructor(pages, signal) {
		this.#pages = pages;
		this.#signal = signal;
	}

	/**
	 * Call this once before each batch. The broker takes an early request for the consumer's position. So the first batch
	 * has none, because a consumer that fails there at each start must not seem to move. Nor has the last batch, because a
	 * consumer that hangs there must show a lag.
	 * @param {Page} page
	 */
	isWorthwhile(page) {
		const lastBegan = this.#batchBegan;
		this.#batchBegan = now();
		return page.hasMore && this.#batchBegan - lastBegan < AHEAD_MS;
	}

	/** Drops any failure, which the usual request then meets and explains. @param {string} query */
	async ask(query) {
		const deadline = new Deadline({ timeout: TIMEOUT_MS, signal: this.#signal });
		this.#request = { query, page: this.#pages.fetch(query, deadline).catch(() => undefined) };
		// The request must leave before the function blocks the event loop, and the pool polls once before it sends.
		await poll();
		await poll();
	}

	/** Waits for the early request. Returns its page if that is fresh, and for this query. @param {string} [query] */
	async take(query) {
		const request = this.#request, isFresh = now() - this.#batchBegan < AHEAD_MS;
		if (!request) return undefined;
		this.#request = undefined;
		const [page] = await Promise.all([request.page, poll()]); // A signal's handler must run before the next batch.
		return isFresh && request.query === query ? page : undefined;
	}
}

module.exports = { Ahead };
