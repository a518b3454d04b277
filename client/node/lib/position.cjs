// The file in which a follower keeps its position, and the lock that keeps a second follower out.
"use strict";
const { crypto, fs, net, path } = require("#builtins");
const { LogbrokerError } = require("./errors.cjs");

const O_EXLOCK = 0x20; // macOS and the BSDs have this flag, but Node.js has no name for it.
const SOCKET_NAME_BYTES = 108; // Some versions of Node.js pad a shorter name and others do not.

/** @typedef {{ close(): unknown }} Lock */

/**
 * Node.js has no file locks. But only one process can listen on a name, and the kernel frees the name when that process dies.
 * On Linux the name is an abstract socket, which holds within one network namespace. On Windows it is a pipe.
 * @param {string} file
 * @returns {Promise<Lock>}
 */
async function lockByName(file) {
	const directory = await fs.realpath(path.dirname(file));
	const { dev, ino } = await fs.stat(directory, { bigint: true });
	const hash = crypto.createHash("sha256").update(`${dev} ${ino} ${path.join(directory, path.basename(file))}`).digest("hex");
	const name = process.platform === "win32" ? `\\\\.\\pipe\\logbroker-${hash}` : `\0logbroker-${hash}`.padEnd(SOCKET_NAME_BYTES, "-");
	const server = net.createServer((socket) => socket.destroy()).unref();
	// Without `exclusive`, the workers of a cluster would share the name.
	return new Promise((resolve, reject) => server.on("error", reject).listen({ path: name, exclusive: true }, () => resolve(server)));
}

/** @param {string} file @returns {Promise<Lock>} */
async function lock(file) {
	try {
		if (!/darwin|bsd/.test(process.platform)) return await lockByName(file);
		return await fs.open(`${file}.lock`, fs.constants.O_CREAT | fs.constants.O_NONBLOCK | O_EXLOCK);
	} catch (error) {
		if (!["EADDRINUSE", "EAGAIN"].includes(Object(error).code)) throw error;
		throw new LogbrokerError(`another follower uses ${file}; stop it, or give each follower its own file`);
	}
}

/** @param {string} text */
function isPosition(text) {
	return /^[!-~]+$/.test(text);
}

class PositionFile {
	/** @type {Lock | undefined} */
	#lock;
	#exists = false;

	/** @param {string} file */
	constructor(file) {
		this.path = path.resolve(file);
	}

	/** Locks the file, and returns its position if it has one. */
	async open() {
		this.#lock = await lock(this.path);
		// A directory that is not writable must fail before any record is handled.
		await fs.writeFile(`${this.path}.new`, "");
		await fs.unlink(`${this.path}.new`);
		const text = await fs.readFile(this.path, "utf8").catch((error) => {
			if (error.code !== "ENOENT") throw error;
		});
		if (text === undefined) return undefined;
		if (!isPosition(text.trim()))
			throw new LogbrokerError(`${this.path} is empty or damaged; restore it, or remove it to start again`);
		this.#exists = true;
		return text.trim();
	}

	/** @param {string} position */
	async save(position) {
		const file = await fs.open(`${this.path}.new`, "w");
		await file.writeFile(`${position}\n`).then(() => file.sync()).finally(() => file.close());
		await fs.rename(`${this.path}.new`, this.path);
		// If a power cut undoes a later rename, records repeat. If it undid the first one, `since` would skip records.
		if (!this.#exists && process.platform !== "win32") {
			const directory = await fs.open(path.dirname(this.path));
			await directory.sync().finally(() => directory.close());
		}
		this.#exists = true;
	}

	async close() {
		await this.#lock?.close();
	}
}

module.exports = { PositionFile, isPosition };
