// The connections that concurrent calls share.
"use strict";
const { Connection } = require("./connection.cjs");

const CONNECTIONS_MAX = 32;
// A stopping gateway closes a connection 250 ms after its last answer. TLS ends at a proxy, and a new connection costs more there.
const IDLE_MS = 200;
const IDLE_TLS_MS = 2000;
/** A request needs about this long to finish. One that starts later would only turn Unavailable into OutcomeUnknown. */
const LAST_CHANCE_MS = 100;

/** @import { Deadline } from "./deadline.cjs" */

/** Resolves after the event loop has polled its sockets. The first callback may run before it does. */
const poll = () => new Promise((resolve) => setImmediate(() => setImmediate(resolve)));

class Pool {
	#server;
	#idleMs;
	/** @type {{ connection: Connection, since: number }[]} The newest is last. */
	#idle = [];
	#freeTurns = CONNECTIONS_MAX;
	/** @type {Set<(value?: unknown) => void>} */
	#waiting = new Set();
	/** @type {NodeJS.Timeout | undefined} */
	#sweeper;

	/** @param {import("./connection.cjs").Server} server */
	constructor(server) {
		this.#server = server;
		this.#idleMs = server.tls ? IDLE_TLS_MS : IDLE_MS;
	}

	/** Returns a connection, which the caller must release. @param {Deadline} deadline */
	async acquire(deadline) {
		deadline.throwIfOver();
		if (this.#freeTurns > 0) this.#freeTurns--;
		else await this.#waitForTurn(deadline);
		try {
			for (let idle; (idle = this.#idle.pop());) {
				// A busy program may not have seen yet that the gateway has closed the connection.
				if (performance.now() - idle.since > 1) await poll();
				if (idle.connection.isUsable && performance.now() - idle.since < this.#idleMs)
					return idle.connection;
				idle.connection.close();
			}
			return await Connection.open(this.#server, deadline);
		} catch (error) {
			this.#passTurn();
			throw error;
		}
	}

	/** @param {Connection} connection */
	release(connection) {
		if (connection.isUsable) {
			this.#idle.push({ connection, since: performance.now() });
			this.#sweeper ??= setTimeout(() => this.#sweep(), this.#idleMs).unref();
		} else {
			connection.close();
		}
		this.#passTurn();
	}

	/** Closes the idle connections. */
	close() {
		for (const { connection } of this.#idle.splice(0)) connection.close();
	}

	/** @param {Deadline} deadline */
	async #waitForTurn(deadline) {
		let wake = () => {};
		const turn = new Promise((resolve) => this.#waiting.add(wake = () => resolve(null)));
		try {
			await deadline.race(turn, Math.max(deadline.left - LAST_CHANCE_MS, deadline.left / 2));
		} catch (error) {
			if (!this.#waiting.delete(wake)) this.#passTurn();
			if (deadline.isAborted) throw error;
			throw new Error(`timed out while all ${CONNECTIONS_MAX} connections were busy`);
		}
	}

	#passTurn() {
		for (const wake of this.#waiting) {
			this.#waiting.delete(wake);
			wake();
			return;
		}
		this.#freeTurns++;
	}

	#sweep() {
		while (this.#idle.length > 0 && performance.now() - this.#idle[0].since >= this.#idleMs)
			this.#idle.shift()?.connection.close();
		if (this.#idle.length > 0) this.#sweeper?.refresh();
		else this.#sweeper = undefined;
	}
}

module.exports = { LAST_CHANCE_MS, Pool };
