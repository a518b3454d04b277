// One connection to the gateway. It carries one request at a time, and knows whether that request may have arrived whole.
"use strict";
const { dns, http, net, tls } = require("#builtins");

const SMALL_BODY_BYTES = 16 << 10;
const SILENCE_MS = 40_000; // This is longer than a long poll, and than the gateway waits for the broker.
const STALL_MS = 4000; // An unfinished connect or write keeps a program alive, so background work gives it up early.

/**
 * @import { IncomingHttpHeaders, OutgoingHttpHeaders, ClientRequest, IncomingMessage } from "node:http"
 * @import { Socket } from "node:net"
 * @import { Deadline } from "./deadline.cjs"
 * @typedef {{ host: string, port: number, tls: import("node:tls").ConnectionOptions | undefined }} Server
 * @typedef {{ status: number, headers: IncomingHttpHeaders, body: string }} Answer
 */

/** @param {Socket} socket @param {string} event @returns {Promise<void>} */
function waitFor(socket, event) {
	return new Promise((resolve, reject) => socket.once(event, resolve).on("error", reject));
}

/** Tries the host's addresses in turn, each for its share of the time. @param {Server} server @param {Deadline} deadline */
async function connect({ host, port }, deadline) {
	const addresses = await deadline.race(dns.lookup(host, { all: true }));
	let failure;
	for (const [i, { address }] of addresses.entries()) {
		const share = Math.min(deadline.left, SILENCE_MS) / (addresses.length - i);
		const socket = net.connect({ host: address, port, noDelay: true }).unref();
		try {
			await deadline.race(waitFor(socket, "connect"), deadline.isBackground ? STALL_MS : share);
			return socket;
		} catch (error) {
			socket.destroy();
			failure = error;
		}
		deadline.throwIfOver();
	}
	throw failure;
}

/** @param {IncomingMessage} response @param {Buffer[]} chunks @returns {Answer} */
function makeAnswer({ statusCode: status = 0, headers }, chunks) {
	return { status, headers, body: chunks.length === 0 ? "" : Buffer.concat(chunks).toString() };
}

/** The sockets never keep a program alive; the deadline of the current call does. */
class Connection {
	#tcp;
	#socket;
	#isBusy = false;
	/** True as soon as the last byte of the current request may have been sent. */
	isSent = false;

	/** @param {Server} server @param {Deadline} deadline */
	static async open(server, deadline) {
		const tcp = await connect(server, deadline);
		if (!server.tls) return new Connection(tcp, tcp);
		try {
			const servername = net.isIP(server.host) ? undefined : server.host;
			const socket = tls.connect({ host: server.host, servername, ...server.tls, socket: tcp });
			await deadline.race(waitFor(socket, "secureConnect"), Math.min(deadline.left, SILENCE_MS));
			return new Connection(tcp, socket);
		} catch (error) {
			tcp.destroy();
			throw error;
		}
	}

	/** @param {Socket} tcp Only this socket can be reset. @param {Socket} socket The same, or TLS on top of it. */
	constructor(tcp, socket) {
		this.#tcp = tcp;
		this.#socket = socket;
		socket.on("data", () => this.#isBusy || this.close());
	}

	get isUsable() {
		return !this.#isBusy && this.#socket.writable && this.#socket.readable;
	}

	/**
	 * Sends a GET, or a POST if there is a body, and reads the whole answer. After a failure, the caller closes the connection.
	 * @param {string} path @param {OutgoingHttpHeaders} headers @param {Buffer | undefined} body @param {Deadline} deadline
	 * @returns {Promise<Answer>}
	 */
	exchange(path, headers, body, deadline) {
		this.isSent = false;
		deadline.throwIfOver();
		this.#isBusy = true;
		return deadline.race(new Promise((resolve, reject) => {
			const method = body ? "POST" : "GET";
			const request = http.request({ method, path, headers, createConnection: () => this.#socket });
			request.on("error", reject).on("response", (response) => {
				/** @type {Buffer[]} */
				const chunks = [];
				response.on("data", (chunk) => chunks.push(chunk));
				response.on("error", () => reject(new Error("the connection ended before the whole answer")));
				response.on("end", () => {
					this.#isBusy = !request.writableFinished;
					resolve(makeAnswer(response, chunks));
				});
			});
			// Followers and producers have no deadline, and must still notice a dead connection.
			if (deadline.isBackground || (!body && deadline.left === Infinity)) {
				this.#socket.removeAllListeners("timeout").on("timeout", () => reject(new Error("timed out")));
				this.#socket.setTimeout(SILENCE_MS);
			}
			this.#send(request, body, deadline.isBackground);
		}));
	}

	/**
	 * Node.js reports a finished write late, so the last byte of a large body is held back until the rest is sent.
	 * The gateway stores nothing without that byte.
	 * @param {ClientRequest} request @param {Buffer | undefined} body @param {boolean} isBackground
	 */
	#send(request, body, isBackground) {
		if (!body || body.length <= SMALL_BODY_BYTES) {
			this.isSent = true;
			request.end(body);
			return;
		}
		if (isBackground) this.#socket.setTimeout(STALL_MS);
		request.setHeader("Content-Length", body.length);
		request.write(body.subarray(0, -1), (error) => {
			if (error || !this.#tcp.writable || !this.#socket.writable) return;
			if (isBackground) this.#socket.setTimeout(SILENCE_MS);
			this.isSent = true;
			request.end(body.subarray(-1));
		});
	}

	/** Resets an unfinished request. After a normal close, a frozen gateway would store it later, after newer records. */
	close() {
		if (this.#isBusy && this.#socket.writable && !this.#tcp.destroyed) this.#tcp.resetAndDestroy();
		this.#socket.destroy();
	}
}

module.exports = { Connection };
