// A real broker on loopback, in a directory of its own.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs/promises";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { promisify } from "node:util";

export const build = process.env.LOGBROKER_BUILD;

export class Broker {
	http = "127.0.0.1:0";
	passedSeconds = 0;

	/**
	 * Starts a broker that ends with the test.
	 * @param {import("node:test").TestContext} test
	 * @param {string} topics The lines of [topics].
	 * @param {string} setting A line of [broker].
	 */
	static async create(test, topics, setting = "") {
		const broker = Object.assign(new Broker(),
			{ topics, setting, directory: await fs.mkdtemp(`${tmpdir()}/logbroker-page-`) });
		test.after(async () => {
			await broker.stop();
			await fs.rm(broker.directory, { recursive: true });
		});
		await broker.install("logsupervisor");
		await broker.install("logworker");
		await broker.install("loggateway");
		await broker.start();
		return broker;
	}

	/**
	 * The broker runs copies of the programs, so that a test can replace one.
	 * @param {string} name
	 */
	async install(name, source = `${build}/${name}`) {
		await promisify(execFile)("cp", [source, `${this.directory}/new`]);
		await fs.rename(`${this.directory}/new`, `${this.directory}/${name}`);
	}

	/**
	 * A second start keeps the HTTP port.
	 * @param {import("node:child_process").SpawnOptions} options
	 */
	async start(options = {}) {
		const config = `${this.directory}/broker.ini`;
		await fs.writeFile(config, ["[broker]", "listen = 127.0.0.1:0", `http = ${this.http}`,
			`control = ${this.directory}/control`, "workers = 2", this.setting,
			`data_dir = ${this.directory}/data`, "[topics]", this.topics, ""].join("\n"));
		this.process = spawn(`${this.directory}/logsupervisor`, ["-f", config],
			{ ...options, stdio: ["ignore", "ignore", "pipe"] });
		this.exited = once(this.process, "exit");
		[, this.listen, this.http] = await new Promise((resolve, reject) => {
			let log = "";
			this.exited.then(() => reject(new Error(`the broker did not start:\n${log}`)), reject);
			this.process.stderr.on("data", (text) => {
				const ready = /ready: listen=(\S+) http=(\S+) /.exec(log += text);
				if (ready)
					resolve(ready);
			});
		});
		this.url = `http://${this.http}/`;
	}

	/** Restarts the broker on a disk whose flushes take 2.5 s; see tests/faults/stall_preload.c. */
	async slowDownDisk() {
		await this.stop();
		await this.start({ cwd: this.directory, env: { ...process.env, LD_PRELOAD: `${build}/tests/faults/stall.so` } });
		await fs.writeFile(`${this.directory}/device.busy`, "");
		await fs.writeFile(`${this.directory}/flush.crawl`, "");
	}

	/** Restarts the broker with the clocks of passTime; see tests/faults/wallclock.c. */
	async restartWithFakeClocks() {
		await this.stop();
		await this.passTime(0);
		this.fakeClocks = { ...process.env, LD_PRELOAD: `${build}/tests/faults/wallclock.so`,
			WALLCLOCK_FILE: `${this.directory}/clock`, CLOCKHOLD_FILE: `${this.directory}/clockhold` };
		await this.start({ env: this.fakeClocks });
	}

	/** @param {number} seconds */
	async passTime(seconds) {
		const passed = BigInt(this.passedSeconds += seconds);
		// The second number is offset_ns in tests/kit/clockhold.h.
		for (const [name, number, position] of [["clock", passed, 0], ["clockhold", passed * 10n ** 9n, 16]]) {
			await using file = await fs.open(`${this.directory}/${name}`, fs.constants.O_WRONLY | fs.constants.O_CREAT);
			await file.write(BigInt64Array.of(number), 0, 8, position);
		}
	}

	/**
	 * Starts a consumer of the library for Node.js, which ends with the test. It has the broker's clocks.
	 * @param {import("node:test").TestContext} test
	 * @param {string} name
	 * @param {string} topic
	 * @param {{until?: string, share?: number[]}} options
	 * @param {(record: {partition: number}) => unknown} handle It runs in the consumer's process, from its source text.
	 */
	async consume(test, name, topic, options = {}, handle = () => {}) {
		const { gateway } = await this.readStatus();
		const library = `${import.meta.dirname}/../../../client/node/index.cjs`;
		const program = `const [, library, url, directory, options] = process.argv;
			setInterval(() => {}, 50).unref(); // The timers notice a step of the clock only when the loop turns.
			new (require(library).Topic)(url).consumer(directory, JSON.parse(options)).run(${handle});`;
		const consumer = spawn(process.execPath, ["-e", program, library, `http://${gateway.listen[0]}/topics/${topic}`,
			`${this.directory}/${name}`, JSON.stringify(options)],
		{ env: this.fakeClocks, stdio: ["ignore", "ignore", "ignore", "ipc"] });
		test.after(() => consumer.kill("SIGKILL"));
		return consumer;
	}

	async readStatus() {
		return (await fetch(`${this.url}status.json`)).json();
	}

	async speedUpDisk() {
		await fs.rm(`${this.directory}/flush.crawl`);
	}

	async stop() {
		this.process?.kill("SIGCONT");
		this.process?.kill("SIGTERM");
		await this.exited;
	}

	/**
	 * @param {string} topic
	 * @param {number} partition
	 * @param {number} records
	 */
	async produce(topic, partition, records) {
		const run = promisify(execFile)(`${build}/logbroker`,
			["produce", "-b", this.listen, "-a", "forced", "-p", String(partition), topic]);
		run.child.stdin.end("secret payload\n".repeat(records));
		await run;
	}

	/**
	 * Lets a named reader ask for one record of each partition. The broker lists it for at least a minute.
	 * @param {string} reader
	 * @param {string} topic
	 * @param {number[]} offsets By partition.
	 */
	async read(reader, topic, offsets) {
		const { gateway } = await this.readStatus();
		for (const [partition, offset] of offsets.entries()) {
			const url = `http://${gateway.listen[0]}/topics/${topic}/${partition}`;
			await (await fetch(`${url}?offset=${offset}&limit=1&reader=${reader}`)).text();
		}
	}

	/**
	 * Reports as the continuous backup does.
	 * @param {string} query
	 */
	async reportBackup(query) {
		const options = { socketPath: `${this.directory}/control`, method: "POST", path: `/backup?${query}`, agent: false };
		const [answer] = await once(request(options).end(), "response");
		answer.resume();
	}

	async restartWorkers() {
		await this.control("restart-worker", "--all");
	}

	/** @param {string[]} words */
	async control(...words) {
		await promisify(execFile)(`${build}/logbroker`, [...words, "--control", `${this.directory}/control`]);
	}

	/** @param {string} topic */
	async trim(topic) {
		await this.control("trim", topic, "--all", "--apply");
	}

	/**
	 * Starts a reader that ends with the test. Its output is never read, so it stops once the pipe is full.
	 * @param {import("node:test").TestContext} test
	 * @param {string[]} words
	 */
	follow(test, ...words) {
		const reader = spawn(`${build}/logbroker`, ["follow", "-b", this.listen, ...words],
			{ argv0: "secret-reader", stdio: ["ignore", "pipe", "ignore"] });
		test.after(() => reader.kill("SIGKILL"));
	}
}
