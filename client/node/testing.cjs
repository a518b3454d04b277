// A temporary broker for a program's tests. testing.d.cts describes it.
"use strict";
const { LogbrokerError } = require("./index.cjs"); // This also refuses an older Node.js.
const { spawn } = process.getBuiltinModule("node:child_process");
const fs = process.getBuiltinModule("node:fs");
const path = process.getBuiltinModule("node:path");
const { toArray } = require("./lib/encode.cjs");

const MISSING = "logsupervisor is not in PATH, /usr/local/sbin or /usr/sbin; "
	+ "install the package logbroker, or add its directory to PATH";

/**
 * @import { ChildProcess } from "node:child_process"
 * @import { Socket } from "node:net"
 */

/** @param {string} file */
function isProgram(file) {
	try {
		fs.accessSync(file, fs.constants.X_OK);
		return fs.statSync(file).isFile();
	} catch {
		return false;
	}
}

function findProgram() {
	const directories = [...process.env.PATH?.split(path.delimiter) ?? [], "/usr/local/sbin", "/usr/sbin"];
	const program = directories.map((directory) => path.resolve(directory, "logsupervisor")).find(isProgram);
	if (!program) throw new LogbrokerError(MISSING);
	return program;
}

/**
 * Returns the gateway's address. The later lines of the log go to standard error.
 * @param {ChildProcess} child @param {Socket} log @returns {Promise<string>}
 */
function awaitAddress(child, log) {
	return new Promise((resolve, reject) => {
		let text = "";
		/** @param {string} piece */
		const collect = (piece) => {
			text += piece;
			const [, address, rest] = /^gateway: address=(\S+).*\n([^]*)/m.exec(text) ?? [];
			if (!address) return;
			log.off("data", collect).on("data", (later) => process.stderr.write(later));
			if (rest) process.stderr.write(rest);
			resolve(address);
		};
		/** @param {string} reason */
		const fail = (reason) => reject(new LogbrokerError(`the broker did not start: ${reason}`));
		log.setEncoding("utf8").on("data", collect);
		child.on("error", ({ message }) => fail(message));
		child.on("close", (status, signal) => fail(text.trim() || `it ended with ${signal ?? `status ${status}`}`));
	});
}

/** @type {typeof import("./testing.d.cts").startBroker} */
async function startBroker(topics = [], { json = false } = {}) {
	if (typeof json !== "boolean") throw new TypeError("json must be true or false");
	const given = toArray("topics", topics, (topic) => {
		if (typeof topic !== "string") throw new TypeError('a topic must be text such as "events" or "events=4"');
		return topic;
	});
	if (given.length === 0) given.push("events");
	const options = ["--dev", "--attached", "--gateway", "127.0.0.1:0", ...json ? ["--json"] : []];
	// The broker stops at the end of its input, so it also ends if this process is killed.
	const child = spawn(findProgram(), [...options, "--", ...given], { stdio: ["pipe", "ignore", "pipe"] });
	const closed = new Promise((resolve) => child.on("close", resolve)), log = /** @type {Socket} */ (child.stderr);
	const address = await awaitAddress(child, log), names = given.map((topic) => topic.split("=")[0]);
	for (const handle of [child, log]) handle.unref();

	async function close() {
		for (const handle of [child, log]) handle.ref();
		child.kill();
		child.stdin.destroy();
		await closed;
	}

	/** @param {string} topic */
	function url(topic) {
		if (!names.includes(topic)) throw new RangeError(`the broker has no topic "${topic}", only ${names.join(", ")}`);
		return `http://${address}/topics/${topic}`;
	}

	return { url, close, [Symbol.asyncDispose]: close };
}

module.exports = { startBroker };
