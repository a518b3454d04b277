// The note of a first start's fixed `since`. Without it, a second backfill would look like a restarted loop over days.
"use strict";
const fs = process.getBuiltinModule("node:fs/promises");
const path = process.getBuiltinModule("node:path");
const { LogbrokerError } = require("./errors.cjs");
const { tolerate } = require("./lock.cjs");
const { fetchPlaces, throwIfClosed, toOffset } = require("./offsets.cjs");
const { flushDirectory, readText, replaceFile } = require("./position.cjs");

const TIME = /^@\d{1,11}\.\d{3}$/; // as in the header Logbroker-Since

/** @param {string} time */
const toMs = (time) => Number(time.replace(/\D/g, ""));

/** Without a time, this removes the note of an earlier position. The caller holds a lock. @param {string} note */
async function writeNote(note, time = "") {
	if (!time) return fs.unlink(note).catch(tolerate("ENOENT"));
	await replaceFile(note, time);
	await flushDirectory(path.dirname(note));
}

/** Returns milliseconds since 1970, or 0 without a note. @param {string} note */
async function readNote(note) {
	const text = await readText(note);
	if (text !== undefined && !TIME.test(text)) throw new LogbrokerError(`${note} is damaged; remove it`);
	return toMs(text ?? "");
}

/** The caller holds a lock. @param {string} note @param {string} time */
async function lowerNote(note, time) {
	if (toMs(time) < await readNote(note)) await writeNote(note, time);
}

class Period {
	#gateway;
	#since;
	#ask;

	/**
	 * @param {import("./gateway.cjs").Gateway} gateway @param {string} since The parameter of a fixed time, or empty.
	 * @param {<T>(attempt: (deadline: import("./deadline.cjs").Deadline) => Promise<T>) => Promise<T>} ask It retries.
	 */
	constructor(gateway, since, ask) {
		this.#gateway = gateway;
		this.#since = since;
		this.#ask = ask;
	}

	/** Returns the text for the note. It is empty without a fixed time, and with an older gateway. */
	async fetchTime() {
		if (!this.#since) return "";
		const target = `/offsets?partitions=0${this.#since}`;
		const { headers } = await this.#ask((deadline) => this.#gateway.attempt(target, undefined, deadline));
		return TIME.exec(headers["logbroker-since"] ?? "")?.[0] ?? "";
	}

	/**
	 * Throws if a later run would leave out the first records of its period.
	 * @param {{ kind: "directory" | "file", path: string, note: string }} store
	 * @param {Map<number, string>} places They are read before the note, because another share may lower it and then save.
	 * @param {number[]} share @param {(time: string) => Promise<void>} lower It calls lowerNote under the lock.
	 */
	async check(store, places, share, lower) {
		const time = await this.fetchTime(), gateway = this.#gateway, partitions = [...places.keys()];
		if (!time) return;
		const starts = await this.#ask((deadline) => fetchPlaces(gateway, partitions, () => this.#since, deadline));
		// A place that is a time is neither before nor beyond.
		const leads = new Map(partitions.map((partition) => {
			const offset = toOffset(places.get(partition) ?? "@"), start = toOffset(starts.get(partition) ?? "@");
			return [partition, Math.min(offset, start) < 0 ? 0 : offset - start];
		}));
		const noted = await readNote(store.note);
		if (toMs(time) < noted) {
			if (leads.values().some((lead) => lead > 0)) {
				const began = new Date(noted).toISOString().replace(/\.\d+/, "");
				throw new LogbrokerError(`${gateway.name}: ${store.path} began at ${began}, after this since, `
					+ `so the run would leave out records; use a new ${store.kind} for this period`);
			}
			throwIfClosed(gateway, partitions.filter((partition) => starts.get(partition)?.startsWith("@")));
			await lower(time);
		}
		if (share.some((partition) => (leads.get(partition) ?? 0) < 0)) {
			gateway.warn(`${gateway.name}: resuming from ${store.path}, which is before since; `
				+ "since applies only to a first start, and logbroker seek moves the position");
		}
	}
}

module.exports = { Period, lowerNote, writeNote };
