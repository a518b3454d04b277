// The requests for one topic: what an answer means, and when a request is repeated.
"use strict";
const { LogbrokerError, OutcomeUnknown, Refused, Unavailable, describe, warn } = require("./errors.cjs");
const { LAST_CHANCE_MS, Pool } = require("./pool.cjs");

/**
 * @import { Answer, Server } from "./connection.cjs"
 * @import { Deadline } from "./deadline.cjs"
 * @typedef {Server & { name: string, path: string, headers: Record<string, string> }} Endpoint
 */

/**
 * No error shows the URL, because it may have a password. The endpoint's name has none.
 * @param {string | URL} text @param {Server["tls"]} tls
 * @returns {Endpoint}
 */
function parseEndpoint(text, tls) {
	let url;
	try {
		url = new URL(text);
	} catch {
		// The error below replaces this one.
	}
	if (!url || !/^https?:$/.test(url.protocol) || !/^[^@]*\/topics\/[^/@]+\/?$/.test(url.pathname) || url.search || url.hash)
		throw new TypeError("the URL must be like http://localhost:9094/topics/events");
	const isSecure = url.protocol === "https:";
	const path = url.pathname.replace(/\/$/, "");
	/** @type {Record<string, string>} */
	const headers = { Host: url.host, Connection: "keep-alive" };
	if (url.username || url.password) {
		const login = `${url.username}:${url.password}`
			.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
		headers.Authorization = `Basic ${Buffer.from(login, "latin1").toString("base64")}`;
	}
	const host = url.hostname.replace(/^\[|\]$/g, "");
	const port = Number(url.port || (isSecure ? 443 : 80));
	return { host, port, tls: isSecure ? { ...tls } : undefined, name: url.host + path, path, headers };
}

/**
 * Returns the error for an unsuccessful answer.
 * @param {string} name @param {Answer} answer @param {boolean} isPost @param {boolean} isSent
 */
function makeError(name, { status, headers, body }, isPost, isSent) {
	// The title of a proxy's error page is enough.
	const title = headers["content-type"]?.includes("html") ? /<title>(?:\d{3} )?([^<]*)/.exec(body)?.[1] : undefined;
	const line = `${status} ${(title ?? body).slice(0, 500)}`.replace(/[\s\p{Cc}]+/gu, " ").trim();
	const text = `${name}: ${line}`;
	if (status === 408 || status === 429) return new Unavailable(text);
	if (isPost && (status < 300 || status >= 500) && headers["logbroker-stored"] !== "no")
		return isSent ? new OutcomeUnknown(`${text}; the append may be stored`) : new Unavailable(text);
	if (status >= 502 && status <= 504) return new Unavailable(text);
	if (status === 400 && /unknown parameter 'limit'|framing: must be lines, (?!.*pairs)/.test(line))
		return new Refused(`${name}: the gateway is too old; this call needs 1.3.0 or later (${line})`, status);
	return new Refused(text, status);
}

class Gateway {
	#endpoint;
	#pool;

	/** @param {Endpoint} endpoint */
	constructor(endpoint) {
		this.#endpoint = endpoint;
		this.#pool = new Pool(endpoint);
		this.name = endpoint.name;
	}

	/**
	 * Makes one request: a POST if there is a body, or else a GET. The suffix follows the topic's path.
	 * @param {string} suffix @param {Buffer | undefined} body @param {Deadline} deadline
	 */
	async attempt(suffix, body, deadline) {
		let connection, answer;
		try {
			connection = await this.#pool.acquire(deadline);
			answer = await connection.exchange(this.#endpoint.path + suffix, this.#endpoint.headers, body, deadline);
		} catch (cause) {
			const text = `${this.name}: ${describe(cause)}`;
			if (body && connection?.isSent) throw new OutcomeUnknown(`${text}; the append may be stored`, { cause });
			throw new Unavailable(text, { cause });
		} finally {
			if (connection) this.#pool.release(connection);
		}
		if (answer.status !== 204 && (body || answer.status !== 200))
			throw makeError(this.name, answer, Boolean(body), connection.isSent);
		if (answer.status === 200 && !answer.headers["content-length"] && !answer.headers["transfer-encoding"])
			throw new Unavailable(`${this.name}: the answer has no length, so it may be cut`);
		return answer;
	}

	close() {
		this.#pool.close();
	}
}

/**
 * Repeats an attempt while it has certainly stored nothing, and while another one has time to finish.
 * @template T
 * @param {Deadline} deadline @param {() => Promise<T>} attempt
 */
async function retry(deadline, attempt) {
	for (let pause = 20; ; pause = Math.min(2 * pause, 250)) {
		const began = performance.now();
		try {
			return await attempt();
		} catch (error) {
			const needed = pause + (performance.now() - began) + LAST_CHANCE_MS;
			if (!(error instanceof Unavailable) || deadline.isAborted || deadline.left < needed) throw error;
			await deadline.sleep(pause);
			if (deadline.left < LAST_CHANCE_MS) throw error; // A busy program may wake late.
		}
	}
}

/**
 * Repeats an attempt until it succeeds, `onFailure` throws or the signal aborts. It warns once of each new reason.
 * @template T
 * @param {Deadline} deadline @param {() => Promise<T>} attempt @param {(error: LogbrokerError) => void} onFailure
 */
async function insist(deadline, attempt, onFailure) {
	for (let pause = 100, reason = ""; ; pause = Math.min(2 * pause, 1000)) {
		try {
			return await attempt();
		} catch (error) {
			if (!(error instanceof LogbrokerError) || deadline.isAborted) throw error;
			onFailure(error);
			if (error.message !== reason) warn(`${error.message}; retrying`);
			reason = error.message;
		}
		await deadline.sleep(pause);
	}
}

module.exports = { Gateway, insist, parseEndpoint, retry };
