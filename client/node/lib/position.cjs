// The file in which a follower keeps its position.
"use strict";
const { fs, path } = require("#builtins");
const { LogbrokerError, nameFile } = require("./errors.cjs");
const { giveAway, lock, tolerate } = require("./lock.cjs");

/** @param {string} text */
function isPosition(text) {
	return /^[!-~]+$/.test(text);
}

/** Drops white space and a byte order mark. Windows PowerShell writes UTF-16. @param {Buffer} bytes */
function decode(bytes) {
	const mark = bytes.length % 2 === 0 ? bytes.toString("hex", 0, 2) : "";
	if (mark === "feff") bytes.swap16();
	return bytes.toString(mark === "feff" || mark === "fffe" ? "utf16le" : "utf8").trim();
}

/**
 * Gives a new file the mode and owner of the old one, as far as our rights and the file system allow.
 * @param {import("node:fs/promises").FileHandle} file @param {import("node:fs").Stats} old
 */
async function copyPermissions(file, { uid, gid, mode }) {
	await file.chown(-1, gid).catch(() => {
		mode &= ~0o070 | (mode & 0o007) << 3; // Our own group gains no rights.
	});
	await file.chmod(mode & 0o777).catch(() => {});
	await file.chown(uid, -1).catch(() => {}); // This comes last, because it may end our right to change the mode.
}

class PositionFile {
	/** @type {import("./lock.cjs").Lock | undefined} */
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
		await (await this.#createNew(0o600)).close();
		await fs.unlink(`${this.path}.new`);
		const text = await fs.readFile(this.path).then(decode, tolerate("ENOENT"));
		if (text === undefined) return undefined;
		if (/^logbroker\s+checkpoint\s/.test(text)) {
			throw new LogbrokerError(`${this.path} is a checkpoint of the logbroker tool, not a follower's position; `
				+ "give the follower its own file");
		}
		if (!isPosition(text))
			throw new LogbrokerError(`${this.path} is empty or damaged; restore it, or remove it to begin again`);
		this.#exists = true;
		return text;
	}

	/** @param {string} position */
	async save(position) {
		const old = await fs.stat(this.path).catch(tolerate("ENOENT"));
		const file = await this.#createNew(old ? 0o600 : 0o666);
		try {
			await (old ? copyPermissions(file, old) : giveAway(`${this.path}.new`));
			await file.writeFile(`${position}\n`);
			await file.sync();
		} catch (error) {
			throw nameFile(error, this.path);
		} finally {
			await file.close();
		}
		await fs.rename(`${this.path}.new`, this.path);
		// If a power cut undoes a later rename, records repeat. If it undid the first one, `since` would skip records.
		if (!this.#exists && process.platform !== "win32") {
			const directory = await fs.open(path.dirname(this.path));
			await directory.sync().finally(() => directory.close());
		}
		this.#exists = true;
	}

	/** An old FILE.new may belong to another user, or be a symbolic link, so it is never opened. @param {number} mode */
	async #createNew(mode) {
		await fs.unlink(`${this.path}.new`).catch(tolerate("ENOENT"));
		return fs.open(`${this.path}.new`, "wx", mode);
	}

	async close() {
		await this.#lock?.close();
	}
}

module.exports = { PositionFile, isPosition };
