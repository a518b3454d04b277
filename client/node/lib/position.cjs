// The file in which a follower keeps its position.
"use strict";
const { fs, path } = require("#builtins");
const { LogbrokerError } = require("./errors.cjs");
const { lock } = require("./lock.cjs");

/** @param {string} text */
function isPosition(text) {
	return /^[!-~]+$/.test(text);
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
