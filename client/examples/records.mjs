// Append records to a logbroker topic over HTTP, and follow it. Run this file, or copy it into your program.
//
//     node records.mjs produce URL                  reads lines of KEY, a tab, RECORD
//     node records.mjs follow URL POSITION_FILE     prints lines of PARTITION, a tab, OFFSET, a tab, RECORD
//
// URL is like http://localhost:9094/topics/events. Both wait during an outage, and deliver each record at least once.
//
// For a new program, use the library in client/node or /usr/share/logbroker/node instead; see logbroker-libraries(3).
import fs from "node:fs";
import http from "node:http";
import https from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const SILENCE_MS = 40_000; // longer than a long poll, and than the gateway waits for the broker
const START_MS = 10_000; // a URL that has never answered may be wrong
const STOP_MS = 5_000; // the wait for the last acknowledgements after a signal
const LINGER_MS = 50; // a batch waits this long for more records
const BUFFER_BYTES = 512 << 10; // the limit of a batch; one fills while another is sent
const BATCHES_MAX = 128; // limits the queue of a caller that does not await send
const RECORD_BYTES = 8 << 20; // the broker's limit
const TEMPORARY = [408, 429, 502, 503, 504];
const EVERY_ADDRESS = { autoSelectFamily: true, autoSelectFamilyAttemptTimeout: 5000 }; // Node.js 18 would try only one

/** @param {string} text */
const warn = (text) => console.error(`records: ${text}`);

/** @param {string} text */
function parseUrl(text) {
	try {
		if (/^https?:\/\/[^/\\?#\s]+(\/[^?#\s]+)?\/topics\/[^/?#\s]+\/?$/.test(text))
			return new URL(text.replace(/\/$/, ""));
	} catch {
		// This error would show the password.
	}
	throw new Error("the URL must be like http://localhost:9094/topics/events; in a password, write / as %2F");
}

/** One connection to the gateway. */
class Topic {
	answered = false;

	/** @param {string} url */
	constructor(url) {
		this.url = parseUrl(url);
		this.name = this.url.host + this.url.pathname;
		this.client = this.url.protocol === "https:" ? https : http;
		this.agent = new this.client.Agent({ keepAlive: true, timeout: 2000 }); // an idle connection may be dead
	}

	async countPartitions() {
		const { body } = await this.request("GET", "");
		try {
			return Number(JSON.parse(body).partitions.length);
		} catch {
			throw new Error(`${this.name} is not a topic of loggateway`);
		}
	}

	/** Repeats a request until it succeeds or is refused permanently.
	 * @param {string} method @param {string} suffix @param {Buffer} [content] */
	async request(method, suffix, content) {
		for (let began = performance.now(), pause = 100; ; pause = Math.min(2 * pause, 3000)) {
			const answer = await this.#attempt(method, suffix, content);
			let problem;
			if (answer instanceof Error) {
				problem = answer.message || Object(answer).code;
				if (!this.answered && performance.now() - began > START_MS)
					throw new Error(`${this.name}: ${problem}; check the URL, and that the gateway runs`);
			} else {
				this.answered = true;
				if (answer.status === 204 || (answer.status === 200 && method === "GET")) return answer;
				const text = answer.body.slice(0, 500).replace(/\s+/g, " ").split("; nothing was")[0].trim();
				problem = `${answer.status} ${text}`;
				if (!TEMPORARY.includes(answer.status)) throw new Error(`${this.name}: ${problem}`);
			}
			warn(`${this.name}: ${problem}; retrying`);
			await sleep(pause);
		}
	}

	/** @param {string} method @param {string} suffix @param {Buffer} [content]
	 * @returns {Promise<Error | {status: number, headers: http.IncomingHttpHeaders, body: string}>} */
	#attempt(method, suffix, content) {
		return new Promise((resolve) => {
			const options = { method, agent: this.agent, timeout: SILENCE_MS, ...EVERY_ADDRESS };
			const request = this.client.request(this.url + suffix, options, (answer) => {
				let body = "";
				answer.setEncoding("utf8").on("data", (text) => body += text).on("error", resolve);
				answer.on("end", () =>
					resolve({ status: Number(answer.statusCode), headers: answer.headers, body }));
			});
			request.on("error", resolve).on("timeout", () => {
				resolve(new Error("timed out"));
				// A reset discards unsent bytes, so that the kernel cannot deliver a request after its retry.
				if (this.client === http && !request.socket?.connecting) request.socket?.resetAndDestroy();
				else request.destroy();
			});
			request.end(content);
		});
	}
}

/** FNV-1a, as in every logbroker client.
 * @param {Uint8Array} key @param {number} partitions */
export function choosePartition(key, partitions) {
	let hash = 2166136261;
	for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key[i], 16777619);
	return (hash >>> 0) % partitions;
}

/** @param {string | Uint8Array} value */
function toBytes(value) {
	if (typeof value === "string") return Buffer.from(value);
	if (value instanceof Uint8Array) return value;
	throw new TypeError("a key and a record must be strings or bytes");
}

/** Sends batches one at a time, so each key keeps its order.
 * A retry can store a batch twice. If a proxy delays a request, that second copy can follow newer records.
 * Restart it after partitions are added. */
export class Producer {
	/** @type {{bodies: Buffer[][], size: number, hurry: () => void} | undefined} the batch that takes more records */
	#open;
	#stored = Promise.resolve(); // resolves when the last batch is acknowledged
	#room = Promise.resolve(); // resolves when at most two batches are left
	#previous = Promise.resolve(); // resolves when at most one is left
	#count = 0; // batches that are not acknowledged
	#acknowledged = 0; // records
	/** @type {Error | undefined} */
	#failure;

	/** A final failure goes to onFailure at once, and every later call rejects with it.
	 * @param {string} url @param {(error: Error) => void} onFailure */
	static async open(url, onFailure = (error) => warn(error.message)) {
		const topic = new Topic(url);
		return new Producer(topic, await topic.countPartitions(), onFailure);
	}

	/** @private @param {Topic} topic @param {number} partitions @param {(error: Error) => void} onFailure */
	constructor(topic, partitions, onFailure) {
		this.topic = topic;
		this.partitions = partitions;
		this.onFailure = onFailure;
	}

	/** Queues a record, and waits while the buffer is full. Only flush confirms that it is stored. Strings become UTF-8.
	 * @param {string | Uint8Array} key @param {string | Uint8Array} record */
	async send(key, record) {
		const partition = choosePartition(toBytes(key), this.partitions), bytes = toBytes(record);
		if (bytes.length === 0 || bytes.length >= RECORD_BYTES)
			throw new Error("a record must have at least 1 byte and less than 8 MiB");
		if (this.#failure) throw this.#failure;
		const framed = Buffer.allocUnsafe(4 + bytes.length);
		framed.writeUInt32BE(bytes.length);
		framed.set(bytes, 4);
		const batch = this.#open && this.#open.size + framed.length <= BUFFER_BYTES ? this.#open : this.#beginBatch();
		(batch.bodies[partition] ??= []).push(framed);
		batch.size += framed.length;
		if (this.#count > 2) await this.#room;
	}

	/** Resolves when all earlier records are acknowledged. There is nothing to close. */
	async flush() {
		this.#open?.hurry();
		await this.#stored;
	}

	#beginBatch() {
		if (this.#count === BATCHES_MAX) throw new Error("too many records are waiting; await send");
		this.#open?.hurry();
		const batch = this.#open = { bodies: /** @type {Buffer[][]} */ ([]), size: 0, hurry() {} };
		const lingered = new Promise((resolve) => setTimeout(batch.hurry = () => resolve(null), LINGER_MS));
		this.#count++;
		this.#room = this.#previous;
		this.#previous = this.#stored;
		this.#stored = this.#stored.then(() => lingered).then(async () => {
			if (this.#open === batch) this.#open = undefined;
			for (const [partition, records] of Object.entries(batch.bodies))
				await this.topic.request("POST", `/${partition}?framing=len32`,
					Buffer.concat(records)).catch((error) => {
					const outcome = `the first ${this.#acknowledged} records are stored, and later ones may be`;
					throw new Error(`${error.message}; ${outcome}`);
				});
			this.#acknowledged += batch.bodies.flat().length;
			this.#count--;
		});
		this.#stored.catch((error) => this.#failure || this.onFailure(this.#failure = error));
		return batch;
	}
}

/** Yields batches without end, from the saved position or else the start. Asking for the next batch saves the position.
 * @param {string} url @param {string} positionFile
 * @returns {AsyncGenerator<{partition: number, offset: number, data: Buffer}[]>} */
export async function* follow(url, positionFile) {
	const saved = fs.statSync(positionFile, { throwIfNoEntry: false }) ? fs.readFileSync(positionFile, "latin1") : "-1\n";
	if (!/^[!-~]+\n$/.test(saved))
		throw new Error(`${positionFile} is empty or damaged; restore it, or remove it to read from the start`);
	fs.writeFileSync(`${positionFile}.new`, ""); // fail before any record is handled
	fs.rmSync(`${positionFile}.new`);
	const topic = new Topic(url);
	await topic.countPartitions();
	for (let position = saved.trim(), live = "", closed; ; live = "&live=long-poll") {
		const query = `/records?framing=jsonl&on_gap=earliest&offset=${encodeURIComponent(position)}${live}`;
		const { headers, body } = await topic.request("GET", query).catch((error) => {
			throw new Error(
				`${error.message} (position file: ${positionFile}; without it, reading begins at the start)`);
		});
		const skipped = headers["logbroker-skipped"];
		if (skipped) warn(`skipped ${skipped} records that retention removed or that are lost`);
		if (closed !== (closed = headers["logbroker-closed-partitions"]))
			warn(`partitions that are closed or at a gap: ${closed ?? "none"}`);
		if (body) yield body.trimEnd().split("\n").map(decodeRecord);
		if (position !== (position = String(headers["stream-next-offset"]))) {
			const file = await fs.promises.open(`${positionFile}.new`, "w");
			await file.writeFile(`${position}\n`).then(() => file.sync()).finally(() => file.close());
			await fs.promises.rename(`${positionFile}.new`, positionFile);
		}
	}
}

/** @param {string} line */
function decodeRecord(line) {
	const { partition, offset, payload, payload_base64 } = JSON.parse(line);
	return { partition, offset, data: payload === undefined ? Buffer.from(payload_base64, "base64") : Buffer.from(payload) };
}

// The rest is the command. As in logbroker(1), a lone newline stands for an empty record.

/** @param {Error} error */
function fail(error) {
	warn(error.message);
	process.exit(1);
}

let stop = () => fail(new Error("stopped by a signal"));

/** @param {string} url */
async function produce(url) {
	const producer = await Producer.open(url, fail);
	if (fs.fstatSync(0).isDirectory()) throw new Error("standard input is a directory");
	let rest = Buffer.alloc(0), number = 0, stopped = false;
	stop = () => {
		stopped = true;
		process.stdin.destroy(new Error("stopped by a signal"));
		setTimeout(fail, STOP_MS, new Error("stopped by a signal; some records are not acknowledged")).unref();
	};
	const sendLine = (/** @type {Buffer} */ line) => {
		if (++number === 1 && line.toString("utf8", 0, 3) === "\uFEFF") line = line.subarray(3);
		const tab = line.indexOf(9);
		if (stopped) throw new Error("stopped by a signal");
		if (tab < 0 || line.length + 1 >= RECORD_BYTES)
			throw new Error(
				`line ${number} must be KEY, a tab and RECORD, in less than 8 MiB; the lines before it are stored`);
		return producer.send(line.subarray(0, tab), tab + 1 < line.length ? line.subarray(tab + 1) : "\n");
	};
	try {
		for await (const chunk of process.stdin) {
			const text = Buffer.concat([rest, chunk]);
			let start = 0;
			for (let end; (end = text.indexOf(10, start)) >= 0; start = end + 1)
				await sendLine(text.subarray(start, end));
			rest = text.subarray(start);
			if (rest.length >= RECORD_BYTES) break;
		}
		await sleep(2 * LINGER_MS); // Ctrl-C ends the writer too, perhaps within a line, and its signal may come later
		if (rest.length > 0 || stopped) await sendLine(rest);
	} finally {
		await producer.flush();
	}
}

/** @param {string} url @param {string} positionFile */
async function print(url, positionFile) {
	const output = fs.fstatSync(1);
	// Node.js replaces a closed descriptor with a readable /dev/null.
	if (output.isCharacterDevice() && output.rdev === fs.statSync("/dev/null").rdev &&
	    await new Promise((resolve) => fs.read(1, (error) => resolve(!error))))
		throw new Error("standard output is closed");
	process.stdout.on("error", fail);
	for await (const batch of follow(url, positionFile)) {
		const lines = batch.map((r) =>
			`${r.partition}\t${r.offset}\t${r.data.toString("latin1").replace(/^\n$/, "")}\n`).join("");
		if (output.isFile()) { // process.stdout would ignore a short write
			const { size } = fs.fstatSync(1);
			try {
				fs.writeFileSync(1, lines, "latin1");
			} catch (error) {
				fs.ftruncateSync(1, size); // leave no half line
				throw error;
			}
			fs.fsyncSync(1); // the records must reach the disk before their position
		} else {
			await new Promise((resolve) =>
				process.stdout.write(lines, "latin1", (error) => error ? fail(error) : resolve(null)));
		}
	}
}

/** @param {string} program */
function isThisFile(program) {
	if (!import.meta.url || !fs.existsSync(program) || fs.realpathSync(program) !== fileURLToPath(import.meta.url))
		return false;
	// Keep this comment: a bundle has the same URL as its program, but lacks this line.
	return /^\s*\/\/ Keep this comment: a bundle/m.test(fs.readFileSync(program, "utf8"));
}

const [, program = "", command, ...operands] = process.argv;
if (isThisFile(program)) {
	process.on("SIGINT", () => stop()).on("SIGTERM", () => stop());
	if (command === "produce" && operands.length === 1) produce(operands[0]).catch(fail);
	else if (command === "follow" && operands.length === 2) print(operands[0], operands[1]).catch(fail);
	else fail(new Error("usage: records.mjs produce URL | follow URL POSITION_FILE"));
}
