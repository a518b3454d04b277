// Keeps a second follower away from a position file. The death of the process frees each kind of lock.
"use strict";
const { crypto, fs, net, path } = require("#builtins");
const { LogbrokerError } = require("./errors.cjs");

const O_EXLOCK = 0x20; // macOS and the BSDs have this flag, but Node.js has no name for it.
const ATTEMPTS = 6;

/** @typedef {{ close(): unknown }} Lock */

/** @param {string} name @returns {Promise<import("node:net").Server>} */
function listen(name) {
	const server = net.createServer((socket) => socket.destroy()).unref();
	// Without `exclusive`, the primary process of a cluster would own the socket.
	const options = { path: name, exclusive: true };
	return new Promise((resolve, reject) => server.on("error", reject).listen(options, () => resolve(server)));
}

/** Returns false, and removes the socket, if its process has died. @param {string} name @returns {Promise<boolean>} */
async function isAlive(name) {
	const socket = net.connect(name);
	const failure = await new Promise((resolve) => socket.on("connect", resolve).on("error", resolve));
	socket.destroy();
	if (!["ECONNREFUSED", "ENOENT"].includes(failure?.code)) return true;
	await fs.rm(name, { force: true });
	return false;
}

/**
 * Node.js has no file locks on Linux, and some versions ignore the name of an abstract socket.
 * So each follower listens on a socket in the directory FILE.locks, and has the lock if no other socket there answers.
 * @param {string} file @returns {Promise<Lock | undefined>}
 */
async function lockOnLinux(file) {
	await fs.mkdir(`${file}.locks`).catch((error) => {
		if (error.code !== "EEXIST") throw error;
	});
	const directory = await fs.open(`${file}.locks`);
	const base = `/proc/self/fd/${directory.fd}`; // The path of a socket has at most 107 bytes.
	const own = crypto.randomUUID();
	let server, isHeld = false;
	try {
		server = await listen(`${base}/${own}`);
		const others = (await fs.readdir(base)).filter((name) => name !== own);
		const answers = await Promise.all(others.map((name) => isAlive(`${base}/${name}`)));
		// Another follower may have removed our socket just before we began to listen.
		isHeld = !answers.includes(true) && (await fs.readdir(base)).includes(own);
		return isHeld ? server.on("close", () => directory.close()) : undefined;
	} finally {
		if (!isHeld) {
			server?.close();
			await directory.close();
		}
	}
}

/** Only one process can listen on a pipe. @param {string} file */
async function lockOnWindows(file) {
	const name = path.join(await fs.realpath(path.dirname(file)), path.basename(file)).toLowerCase();
	return listen(`\\\\.\\pipe\\logbroker-${crypto.createHash("sha256").update(name).digest("hex")}`);
}

/** Returns nothing if another follower has the lock. @param {string} file @returns {Promise<Lock | undefined>} */
async function tryLock(file) {
	try {
		if (process.platform === "win32") return await lockOnWindows(file);
		if (!/darwin|bsd/.test(process.platform)) return await lockOnLinux(file);
		return await fs.open(`${file}.lock`, fs.constants.O_CREAT | fs.constants.O_NONBLOCK | O_EXLOCK);
	} catch (error) {
		if (["EADDRINUSE", "EAGAIN"].includes(Object(error).code)) return undefined;
		throw error;
	}
}

/** Two followers that start together may both fail, so each tries again after a random pause. @param {string} file */
async function lock(file) {
	for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
		if (attempt > 0) await new Promise((resolve) => setTimeout(resolve, 40 * attempt * Math.random()));
		const held = await tryLock(file);
		if (held) return held;
	}
	throw new LogbrokerError(`another follower uses ${file}; stop it, or give each follower its own file`);
}

module.exports = { lock };
