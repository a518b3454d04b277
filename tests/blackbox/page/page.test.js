// The live page against real brokers. A proxy supplies the values that a test cannot make a broker report.
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { connect } from "node:net";
import { after, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Broker, build } from "./broker.js";
import { PHONE, WIDE_PHONE, browser, readRow, see, takeScreenshot, withPage } from "./browser.js";

const FIRST_ROW = "#partitions tbody tr:first-child";
const FIRST_TOPIC = "#topics tbody tr:first-child";
const FIRST_CONSUMER = "#consumers tbody tr:first-child";
const TOPICS = "clicks = 2\norders = 2\nviews = 1\n[topic orders]\nretention_age = 36h\nretention_bytes = 1GiB";

/**
 * Serves the broker under a prefix, and returns that URL.
 * @param {import("node:test").TestContext} test
 * @param {Broker} broker
 * @param {Record<string, (body: string) => string>} edits By route.
 */
async function startProxy(test, broker, edits) {
	const server = createServer(async (request, response) => {
		const route = request.url.slice("/prefix/".length);
		try {
			const answer = await fetch(broker.url + route);
			const body = (edits[route] ?? String)(await answer.text());
			response.writeHead(answer.status,
				{ ...Object.fromEntries(answer.headers), "content-length": Buffer.byteLength(body) });
			response.end(body);
		} catch {
			response.writeHead(502).end();
		}
	}).listen(0, "127.0.0.1");
	test.after(() => server.close());
	await once(server, "listening");
	return `http://127.0.0.1:${server.address().port}/prefix/`;
}

/**
 * Invents 15 minutes, by default with a slow disk in their middle.
 * @param {string} body
 */
function fillHistory(body, hasSlowDisk = true) {
	const samples = Array.from({ length: 180 }, (_, i) => {
		const slow = hasSlowDisk && i > 80 && i < 100;
		const load = (slow ? 2 : 10 + 2 * Math.sin(i / 14) + Math.sin(i * i) / 2) * 5 * 2 ** 20;
		return {
			age_ms: (179 - i) * 5000, duration_ms: 5000, produced_records: load / 256, produced_bytes: load,
			fetched_bytes: 3 * load, fsyncs: 40, fsync_mean_us: (slow ? 9000 : 1500) + 200 * Math.sin(i * i),
			fsync_p99_us: slow ? 20000 : 5000, reader_lag: slow ? 48000 : 200 + i % 50,
			size_bytes: 0, data_free_bytes: null,
		};
	});
	return JSON.stringify({ ...JSON.parse(body), written_ms: 240000, samples });
}

/**
 * Invents 1,000 topics, of which 600 refuse writes.
 * @param {string} body
 */
function multiplyTopics(body) {
	const status = JSON.parse(body);
	const partitions = Array.from({ length: 1000 }, (_, i) =>
		({ ...status.partitions[0], topic: `t${i}`, readers: 1, reader_lag: i,
			writes_refused: i < 400 ? null : "inodes" }));
	return JSON.stringify({ ...status, partitions });
}

/**
 * Waits until the broker's row of a reader passes a test. Before each look, `seconds` pass on the broker's clocks.
 * @param {Broker} broker
 * @param {string} name
 * @param {(row: object | undefined) => boolean} passes
 */
async function awaitReader(broker, name, passes, seconds = 0) {
	for (const deadline = Date.now() + 60000; Date.now() < deadline; await sleep(100)) {
		await broker.passTime(seconds);
		const { consumers } = await (await fetch(`${broker.url}status.json`)).json();
		if (passes(consumers.find((row) => row.reader === name)))
			return;
	}
	assert.fail(`${name} did not pass ${passes}`);
}

// With all pages open at once, a busy machine runs into the timeouts.
describe("the live page", { concurrency: 6 }, () => {
	after(() => browser.close());

	it("shows writes to 1 partition from before it was opened, and follows a stop and a restart", async (test) => {
		const broker = await Broker.create(test, "events = 1");
		await broker.produce("events", 0, 1234);
		await withPage(broker.url, {}, async (page) => {
			await see(page, "#sentence", "Healthy: 1 worker serves 1 partition.");
			await see(page, `${FIRST_ROW} td`, /^1234$/);
			await see(page, "figure:first-child svg", "KiB/s");
			assert.doesNotMatch(await page.content(), /secret|NaN|undefined/);
			await broker.stop();
			await see(page, "#health.lost", /No connection[^]*The values below are \d+ seconds? old/);
			await takeScreenshot(page, "stopped");
			broker.topics = "events = 2";
			await broker.start();
			await see(page, "#health.good", "2 workers serve 2 partitions");
			assert.doesNotMatch(await page.textContent("figure svg"), /KiB/);
		});
	});

	it("shows the gateway, and reports one that keeps dying", async (test) => {
		const broker = await Broker.create(test, "events = 1\n[gateway]\nlisten = 127.0.0.1:0");
		await withPage(broker.url, {}, async (page) => {
			await see(page, "#gateway tbody", /127\.0\.0\.1:\d+\s*serving/);
			await takeScreenshot(page, "gateway");
			await broker.install("loggateway", "/bin/false");
			const { gateway } = await (await fetch(`${broker.url}status.json`)).json();
			process.kill(gateway.pid, "SIGKILL");
			await see(page, "#health.bad", "gateway is down");
			await see(page, "#advice", /^Next step: read "journalctl -u logbroker -g gateway"/);
		});
	});

	it("counts each crash of the gateway or a worker, also after a planned restart", async (test) => {
		const broker = await Broker.create(test, "events = 1\n[gateway]\nlisten = 127.0.0.1:0");
		const readStatus = async () => (await fetch(`${broker.url}status.json`)).json();
		await withPage(broker.url, {}, async (page) => {
			for (const restarts of [1, 2]) {
				process.kill((await readStatus()).gateway.pid, "SIGKILL");
				await see(page, "#gateway tbody", `serving${restarts}`);
				assert.match(await page.textContent("#sentence"), /^Serving, but gateway crashed at/);
			}
			process.kill((await readStatus()).workers[0].pid, "SIGKILL");
			await see(page, "#workers tbody", "serving1 killed");
			await broker.restartWorkers();
			await see(page, "#workers tbody", /serving.*ago \(requested\)/);
			await see(page, "#sentence", /^Serving, but worker 0 crashed at [^(]*$/);
			await see(page, "#details", /^gateway crashed at .* \(2 crashes since the broker started\)$/);
			await see(page, "#advice", "journalctl");
			await takeScreenshot(page, "crashes");
		});
	});

	it("takes the banner and the tables from one answer", async (test) => {
		const broker = await Broker.create(test, "events = 1");
		const edits = { "healthz": () => "ok\n", "status.json": (body) => body.replace('"serving"', '"starting"') };
		await withPage(await startProxy(test, broker, edits), {}, async (page) => {
			await see(page, "#workers tbody", "down (starting)");
			assert.equal(await page.textContent("#sentence"),
				"Serving, but worker 0 is not serving at the moment (starting).");
			delete edits["status.json"];
			await broker.install("logworker", "/bin/false");
			await see(page, "#workers tbody", "old program");
			assert.match(await page.textContent("#sentence"), /was replaced; restart the service/);
			process.kill((await (await fetch(`${broker.url}status.json`)).json()).workers[0].pid, "SIGKILL");
			await see(page, "#health.bad", /worker 0 is (down|failing)/);
		});
	});

	it("puts a loss before a forecast", async (test) => {
		const broker = await Broker.create(test, "events = 1");
		const edits = {
			"status.json": (body) => body.replace('"reader_overtaken":false', '"reader_overtaken":true')
				.replace(/"data_free_bytes":\d+/, '"data_free_bytes":1e10'),
			"history.json": (body) => fillHistory(body).replace('"written_bytes":[0]', '"written_bytes":[1e9]'),
		};
		await withPage(await startProxy(test, broker, edits), {}, async (page) => {
			assert.match(await page.textContent("#sentence"), /unread records of events\/0 were removed/);
			await see(page, "#details", "the disk will be full in about 40 minutes");
		});
	});

	it("puts an overdue backup and a crash before a forecast", async (test) => {
		const broker = await Broker.create(test, "events = 1");
		const edits = {
			"status.json": (body) => body.replace(/"data_free_bytes":\d+/, '"data_free_bytes":1e10'),
			"history.json": (body) => fillHistory(body).replace('"written_bytes":[0]', '"written_bytes":[1e9]'),
		};
		await withPage(await startProxy(test, broker, edits), {}, async (page) => {
			await see(page, "#sentence", "the disk will be full");
			await broker.reportBackup(`age_ms=${3 * 3600000}`);
			await see(page, "#backup", "3 hours old");
			assert.equal(await page.textContent("#sentence"), "Serving, but the backup is 3 hours old.");
			process.kill((await (await fetch(`${broker.url}status.json`)).json()).workers[0].pid, "SIGKILL");
			await see(page, "#workers tbody", "serving1 killed");
			assert.match(await page.textContent("#sentence"), /^Serving, but worker 0 crashed at/);
			await see(page, "#details", "the disk will be full");
		});
	});

	it("sets the warnings apart on a phone, and counts those that need a tap", async (test) => {
		const broker = await Broker.create(test, "events = 1");
		const lines = Array.from({ length: 9 }, (_, i) => `partition events-${i} has a problem that takes two lines here`);
		const edits = { "status.json": (body) => JSON.stringify({ ...JSON.parse(body), not_well: lines }) };
		await withPage(await startProxy(test, broker, edits), WIDE_PHONE, async (page) => {
			const readShown = () => page.locator("#health li:visible").allTextContents();
			await takeScreenshot(page, "warnings-phone");
			assert.deepEqual(await readShown(), lines.slice(1, 6));
			const [upper, lower] = await page.locator("#details li").evaluateAll((items) =>
				items.map((item) => item.getBoundingClientRect().toJSON()));
			assert.ok(lower.top - upper.bottom >= 4, "two warnings have no gap");
			await page.tap("#more :text-is('3 more warnings')");
			lines.push("worker 0 has a problem too");
			await see(page, "#more summary", "4 more warnings");
			assert.deepEqual(await readShown(), lines.slice(1));
			lines.length = 6;
			await page.locator("#more").waitFor({ state: "hidden" });
		});
	});

	it("keeps the focus in view after Next, for keys and for the mouse", async (test) => {
		const broker = await Broker.create(test, "events = 110");
		await withPage(broker.url, { viewport: { width: 1280, height: 600 } }, async (page) => {
			const expectFocusInView = async (first) => {
				await see(page, FIRST_ROW, `events/${first}`);
				const { y } = await page.locator("#partitions :focus").boundingBox();
				assert.ok(y >= 0 && y < 600, `the focus is at ${y}`);
			};
			await page.click("#partitions .next");
			await expectFocusInView(25);
			await page.keyboard.press("Tab");
			await page.focus("#partitions .next");
			for (const first of [50, 75, 100]) {
				await page.keyboard.press("Enter");
				await expectFocusInView(first);
			}
			await page.keyboard.press("Shift+Tab");
			await page.keyboard.press("Enter");
			await expectFocusInView(75);
		});
	});

	it("names a follower that died on a quiet topic, with its growing lag, also after a reload and a restart", async (test) => {
		const broker = await Broker.create(test, "orders = 2\n[gateway]\nlisten = 127.0.0.1:0", "show_readers = yes");
		await broker.restartWithFakeClocks();
		const mailer = await broker.consume(test, "mailer", "orders");
		// A waiting follower is not idle. The steps are shorter than its requests.
		for (let i = 0; i < 45; i++) {
			await awaitReader(broker, "mailer", (row) => row?.idle_seconds === 0);
			await broker.passTime(8);
		}
		await awaitReader(broker, "mailer", (row) => row?.idle_seconds === 0);
		mailer.kill("SIGKILL");
		await awaitReader(broker, "mailer", (row) => row === undefined, 61);
		await withPage(broker.url, {}, async (page) => {
			const seeLag = (records) => see(page, "#sentence",
				new RegExp("^Serving, but follower mailer is gone and has been silent for .*, " +
					`with ${records} in orders\\.$`));
			await see(page, "#health.good", "Healthy");
			await broker.produce("orders", 0, 1);
			await seeLag("1 unread record");
			await broker.control("reload");
			await broker.produce("orders", 1, 2);
			await seeLag("3 unread records");
			await broker.restartWithFakeClocks();
			await broker.produce("orders", 1, 4000);
			await seeLag("4,003 unread records");
			await see(page, "#advice", /check whether it still runs.*logbroker clients --forget NAME/);
			await see(page, FIRST_CONSUMER, /^mailergoneorders4,003/);
			await see(page, `${FIRST_CONSUMER} .warning`, "gone");
			await takeScreenshot(page, "gone-follower");
			await broker.control("clients", "--forget", "mail*");
			await see(page, "#health.good", "Healthy");
		});
	});

	it("raises no alarm for a nightly job between its runs", async (test) => {
		const broker = await Broker.create(test, "orders = 1\n[gateway]\nlisten = 127.0.0.1:0", "show_readers = yes");
		await broker.restartWithFakeClocks();
		await broker.produce("orders", 0, 10);
		await withPage(broker.url, {}, async (page) => {
			for (const records of [100, 200]) {
				const job = await broker.consume(test, "nightly", "orders", { until: "now" });
				assert.deepEqual(await once(job, "exit"), [0, null]);
				await broker.produce("orders", 0, records);
				await awaitReader(broker, "nightly", (row) => row?.lag >= records && !row.gone);
				await awaitReader(broker, "nightly", (row) => row?.gone, 3600);
				await see(page, FIRST_CONSUMER, new RegExp(`^nightlyawayorders${records / 100}\\d\\d`));
				await see(page, `${FIRST_CONSUMER} .neutral`, "away");
				await see(page, "#health.good", "Healthy");
			}
		});
	});

	it("lists several gone followers on a phone, as text, and without names unless show_readers is on", async (test) => {
		const broker = await Broker.create(test, "orders = 1");
		const names = ["<b>bold</b>&amp;", ..."bcdefg"];
		await broker.produce("orders", 0, 10);
		await broker.stop();
		await writeFile(`${broker.directory}/data/followers.seen`,
			names.map((name, i) => `orders 0 ${name} ${i} ${Math.round(Date.now() / 1000) - 7200}\n`).join(""));
		await broker.start();
		await withPage(broker.url, PHONE, async (page) => {
			await see(page, "#sentence",
				"a follower is gone and has been silent for 2 hours, with 10 unread records in orders");
			await see(page, FIRST_TOPIC, /^ordersfollower gone/);
			assert.doesNotMatch(await page.content(), /bold/);
			await broker.stop();
			broker.setting = "show_readers = yes";
			await broker.start();
			await see(page, "#sentence", `follower ${names[0]} is gone`);
			await see(page, "#details", /follower e is gone[^f]*for[^f]*7 followers are gone in all$/);
			await takeScreenshot(page, "gone-followers-phone");
		});
	});

	it("shows the top of the next or previous page on a phone", async (test) => {
		const broker = await Broker.create(test, "events = 60");
		await withPage(broker.url, PHONE, async (page) => {
			for (const [button, first] of [["next", 25], ["next", 50], ["previous", 25]]) {
				await page.tap(`#partitions .${button}`);
				await see(page, FIRST_ROW, `events/${first}`);
				const { y, height } = await page.locator(FIRST_ROW).boundingBox();
				assert.ok(y >= 0 && y + height <= PHONE.viewport.height, `the first row is at ${y}`);
			}
			await page.screenshot({ path: `${build}/screenshots/next-phone.png`, caret: "initial" });
		});
	});

	it("refuses a page under another site's name, but works under a private name", async (test) => {
		const broker = await Broker.create(test, "events = 1\n[gateway]\nlisten = 127.0.0.1:0");
		const { gateway } = await (await fetch(`${broker.url}status.json`)).json();
		await withPage(broker.url.replace("127.0.0.1", "broker.internal"), {}, async (page) => {
			const other = await browser.newPage();
			for (const [address, path] of [[broker.http, "/status.json"], [gateway.listen[0], "/topics"]]) {
				const answer = await other.goto(`http://${address.replace("127.0.0.1", "other.test")}${path}`);
				assert.equal(answer.status(), 403);
				await see(other, "body", "add the name to allow_host");
			}
			await other.close();
			await see(page, "#health.good", "Healthy");
		});
	});

	it("names a slow disk and the next step", async (test) => {
		const broker = await Broker.create(test, "events = 1\n[topic events]\nvisibility = durable");
		await broker.slowDownDisk();
		await withPage(broker.url, {}, async (page) => {
			for (let i = 0; i < 10 && !(await page.textContent("#sentence")).includes("slow"); i++)
				await broker.produce("events", 0, 1);
			await broker.speedUpDisk();
			await see(page, "#health.warning", "Serving, but the disk is slow: producers wait for flushes");
			await see(page, "#advice", /^Next step: check the device of data_dir/);
			await see(page, "#workers tbody", "serving, slow disk");
			await see(page, FIRST_ROW, "open");
			await takeScreenshot(page, "slow-disk");
		});
	});

	it("shows a backup only after its report, and does not warn if max_backup_age is off", async (test) => {
		const broker = await Broker.create(test, "events = 1", "max_backup_age = off");
		await withPage(broker.url, {}, async (page) => {
			assert.doesNotMatch(await page.innerText("body"), /backup/i);
			await broker.reportBackup(`age_ms=${3 * 86400000}`);
			await see(page, "#backup", /3 days old[^]*max_backup_age is off/);
			await see(page, "#health.good", "Healthy");
		});
	});

	it("warns of a dead backup by default, also after a restart", async (test) => {
		const broker = await Broker.create(test, "events = 1");
		await broker.reportBackup(`age_ms=${10 * 86400000}`);
		await broker.stop();
		await broker.start();
		await withPage(broker.url, {}, async (page) => {
			await see(page, "#health.warning", "Serving, but the backup is 10 days old.");
			await see(page, "#backup", /10 days old[^]*not reported since the broker started. It is overdue after 1 h/);
			await broker.reportBackup("age_ms=0");
			await see(page, "#health.good", "Healthy");
		});
	});

	it("warns of a backup that never ran, and shows its first copy", async (test) => {
		const broker = await Broker.create(test, "events = 1", "max_backup_age = 1s");
		await withPage(broker.url, PHONE, async (page) => {
			await see(page, "#health.warning", "the backup has made no first copy in");
			await see(page, "#backup-age", "No report");
			await broker.reportBackup(`copied_bytes=${3 * 2 ** 30}&total_bytes=${12 * 2 ** 30}`);
			await see(page, "#backup", /Not complete yet\s*Copied 3 GiB of 12 GiB/);
			assert.equal(await page.locator("#bar-copied:visible").evaluate((bar) => bar.style.width), "25%");
			await takeScreenshot(page, "backup-first-copy");
		});
	});

	it("warns of an old backup until it succeeds again", async (test) => {
		const broker = await Broker.create(test, "events = 1", "max_backup_age = 1h");
		await broker.reportBackup(`age_ms=${3 * 3600000}`);
		await withPage(broker.url, {}, async (page) => {
			await see(page, "#health.warning", "Serving, but the backup is 3 hours old.");
			await see(page, "#advice", "logbroker-backup(7)");
			await takeScreenshot(page, "backup-late");
			await broker.reportBackup("age_ms=0");
			await see(page, "#health.good", "Healthy");
		});
	});

	it("names why a backup is late, and warns only when it is overdue", async (test) => {
		const broker = await Broker.create(test, "events = 1", "max_backup_age = 1h");
		await broker.reportBackup("age_ms=0&problems=unreachable");
		await withPage(broker.url, {}, async (page) => {
			await see(page, "#backup", "The backup is late: the destination is unreachable");
			await see(page, "#health.good", "Healthy");
			await broker.reportBackup(`age_ms=${3 * 3600000}&problems=unreachable,partition,folder_waits`);
			await see(page, "#sentence", /3 hours old: the destination is unreachable[^;]*; a partition [^;]*$/);
			await see(page, "#details", "the backup is doubtful: the next full copy");
			await takeScreenshot(page, "backup-causes");
		});
	});

	it("warns of a doubtful backup without max_backup_age, until the doubt ends", async (test) => {
		const broker = await Broker.create(test, "events = 1");
		await broker.reportBackup("age_ms=0&problems=unreadable");
		await withPage(broker.url, PHONE, async (page) => {
			await see(page, "#health.warning", "Serving, but the backup is doubtful: its writer cannot read");
			await see(page, "#advice", "Next step: read the log");
			await see(page, "#backup", "The backup is doubtful: its writer cannot read");
			await takeScreenshot(page, "backup-doubtful");
			await broker.reportBackup("age_ms=0");
			await see(page, "#health.good", "Healthy");
			assert.doesNotMatch(await page.innerText("#backup"), /doubtful/);
		});
	});

	it("reports that the broker or the gateway refuses connections", async (test) => {
		const broker = await Broker.create(test, "events = 1\n[gateway]\nlisten = 127.0.0.1:0", "max_connections = 8");
		const { gateway } = await (await fetch(`${broker.url}status.json`)).json();
		await withPage(broker.url, {}, async (page) => {
			for (const [server, address] of [["gateway", gateway.listen[0]], ["broker", broker.listen]]) {
				const leaked = Array.from({ length: 8 }, () =>
					connect(Number(address.split(":")[1]), "127.0.0.1").on("error", String));
				await see(page, "#health.bad", `the ${server} refuses new connections (max_connections is 8)`);
				await see(page, "#advice", "the address with the most connections");
				await takeScreenshot(page, "connections");
				leaked.forEach((socket) => socket.destroy());
			}
			await see(page, "#health.good", "Healthy");
		});
	});

	it("reports that the gateway refuses followers", async (test) => {
		const broker = await Broker.create(test, "events = 1\n[gateway]\nlisten = 127.0.0.1:0", "max_connections = 10");
		const url = await startProxy(test, broker,
			{ "status.json": (body) => body.replace('"followers":0', '"followers":9') });
		await withPage(url, {}, (page) => see(page, "#health.bad", "the gateway refuses new followers"));
	});

	it("marks the partition and the topic of an overtaken reader", async (test) => {
		const broker = await Broker.create(test, "clicks = 1\norders = 2");
		await broker.produce("orders", 1, 200000);
		broker.follow(test, "--from", "earliest", "--max-bytes", "4KiB", "--memory", "1MiB", "orders/1");
		await withPage(broker.url, {}, async (page) => {
			await see(page, "#topics tbody tr:has-text('orders') [data-title=Readers]", /^1 \(1 of 2 partitions\)$/);
			await see(page, "#health.good", "Healthy");
			await broker.trim("orders");
			await see(page, "#health.warning", "unread records of orders/1 were removed");
			await see(page, "#advice", "logbroker clients");
			await see(page, FIRST_ROW, /orders\/1reader overtaken/);
			await see(page, FIRST_TOPIC, /ordersreader overtaken/);
			await takeScreenshot(page, "overtaken");
		});
	});

	// The gateway's death removes the reader's row at once, which otherwise takes up to six minutes.
	it("keeps a consumer that is gone, with its lag and its loss", async (test) => {
		const broker = await Broker.create(test, "orders = 1\n[gateway]\nlisten = 127.0.0.1:0", "show_readers = yes");
		await broker.produce("orders", 0, 500);
		await broker.read("mailer", "orders", [0]);
		await withPage(broker.url, {}, async (page) => {
			await see(page, FIRST_CONSUMER, /^mailer/); // The gateway lists a reader only after its answer.
			const { gateway } = await (await fetch(`${broker.url}status.json`)).json();
			process.kill(gateway.pid, "SIGKILL");
			await see(page, FIRST_CONSUMER, /^mailerawayorders50000 of 1 partition/);
			await broker.trim("orders");
			await see(page, "#sentence", "unread records of orders/0 were removed");
			await see(page, FIRST_CONSUMER, "gone, overtaken");
			await see(page, FIRST_TOPIC, "500 (mailer)");
			await takeScreenshot(page, "gone");
			await broker.read("mailer", "orders", [500]);
			await see(page, FIRST_CONSUMER, /^maileractiveorders0/);
			assert.doesNotMatch(await page.textContent("#health"), /unread/);
		});
	});

	it("lists the consumers and names the slowest, also on a phone", async (test) => {
		const broker = await Broker.create(test, "orders = 2\n[gateway]\nlisten = 127.0.0.1:0", "show_readers = yes");
		const edits = {};
		await broker.produce("orders", 0, 5000);
		await broker.produce("orders", 1, 15000);
		await withPage(await startProxy(test, broker, edits), {}, async (page) => {
			await see(page, "#consumers .count", "No consumers.");
			assert.ok(await page.isHidden("#consumers-off"));
			broker.follow(test, "orders");
			await broker.read("audit", "orders", [4990]);
			await broker.read("billing", "orders", [0, 0]);
			await see(page, FIRST_CONSUMER, /^auditpartitions missingorders1001 of 2 partitions/);
			await see(page, "#consumers tr", /^unnamed readersactive/);
			await see(page, `${FIRST_CONSUMER} + tr`, /^billingactiveorders20,00002 of 2 partitions/);
			await see(page, ".reading", "20,000 records: billing on orders");
			await see(page, FIRST_TOPIC, "20,000 (billing)");
			await takeScreenshot(page, "consumers");
			await page.setViewportSize(PHONE.viewport);
			const name = `<b>${"W".repeat(29)}`;
			edits["history.json"] = (body) => body.replaceAll("billing", name);
			edits["status.json"] = (body) => body.replace("billing", name).replace('_omitted":0', '_omitted":1234')
				.replace('"overtaken":false', '"overtaken":true')
				.replace(/("audit".*?"idle_seconds"):[\d.]+/, "$1:300");
			await broker.read("audit", "orders", [4990]);
			await broker.read("billing", "orders", [0, 0]);
			await see(page, FIRST_CONSUMER, `${name}overtaken`);
			await see(page, "#consumers tr", /^auditidle.*5 minutes$/);
			await see(page, ".reading", name);
			await see(page, "#omitted", "Left out: 1,234");
			await takeScreenshot(page, "consumers-phone");
		});
	});

	it("reports a frozen broker and recovers", async (test) => {
		const broker = await Broker.create(test, "events = 1");
		await withPage(broker.url, {}, async (page) => {
			broker.process.kill("SIGSTOP");
			await see(page, "#health.lost", "timed out");
			assert.match(await page.title(), /^No connection/);
			broker.process.kill("SIGCONT");
			await see(page, "#health.good", "Healthy");
		});
	});

	it("shows topics and their readers, names those of a dead worker, then its restart", async (test) => {
		const broker = await Broker.create(test, TOPICS);
		await broker.produce("orders", 0, 1000);
		await broker.produce("orders", 1, 50000);
		broker.follow(test, "orders");
		broker.follow(test, "--from", "earliest", "--max-bytes", "4KiB", "--memory", "1MiB", "orders/1");
		const { workers } = await (await fetch(`${broker.url}status.json`)).json();
		await withPage(broker.url, {}, async (page) => {
			const orders = "#topics tbody tr:has-text('orders')";
			await see(page, `${orders} [data-title=Readers]`, /^2$/);
			assert.match(Object.values(await readRow(page, orders)).join("|"),
				/^orders\|open\|2\|51,000\|1\.\d+ MiB\|[1-9][\d.,]* .iB\/s\|36 hours or 1 GiB\|2\|[1-9][\d,]*$/);
			assert.deepEqual(await readRow(page, FIRST_TOPIC), { "Topic": "clicks", "State": "open", "Partitions": "2",
				"Records": "0", "Size": "0 B", "Write rate": "0 B/s", "Retention": "unlimited", "Readers": "0",
				"Largest lag": "–" });
			await see(page, "figure:has-text('Largest lag') .reading", /^[1-9][\d,]* records/);
			await see(page, "figure:first-child .when", /\d+ s mean/);
			await see(page, "#topics .period", /mean of the last \d+ (second|minute)/);
			await see(page, "#topics + #partitions", "orders/1");
			await see(page, "#about", /[1-9]\sconnections/);
			await see(page, "#workers th", "Connections");
			await see(page, "#consumers-off", "show_readers = yes");
			assert.ok(await page.isHidden("#consumers"));
			assert.doesNotMatch(await page.content(), /secret|client/i);

			await broker.install("logworker", "/bin/false");
			process.kill(workers[1].pid, "SIGKILL");
			await see(page, "#health.bad", /worker 1 is (down|failing)/);
			await see(page, "#advice", /^Affected topics: clicks, orders\.Next step: the broker restarts the worker/);
			await see(page, orders, "worker down (1 of 2)");
			assert.equal((await readRow(page, orders))["Largest lag"], "–");
			const down = await readRow(page, "#partitions tbody tr:has-text('orders/1')");
			assert.deepEqual([down.State, down["Write rate"], down.Readers], ["worker down", "–", "–"]);
			await see(page, FIRST_ROW, "worker down");
			await takeScreenshot(page, "dead-worker");
			await broker.install("logworker");
			await see(page, "#health.warning", "worker 1 crashed at");
			await see(page, "#workers tr", /serving1 killed/);
		});
	});

	it("pages, filters and sorts 1,000 partitions or topics, and keeps filter, order and focus in an update", async (test) => {
		const broker = await Broker.create(test, "clicks = 900\norders = 100");
		await broker.produce("orders", 70, 9);
		const edits = {};
		await withPage(await startProxy(test, broker, edits), {}, async (page) => {
			await page.press("#partitions .next", "Enter");
			await see(page, "#partitions .count", "26–50 of 1,000 partitions");
			await see(page, FIRST_ROW, "clicks/25");
			await page.fill("#partitions input", "(");
			await see(page, "#partitions .count", "No partition matches");
			await page.fill("#partitions input", "ORDERS open");
			await page.press("th button:text('Watermark')", "Enter");
			await see(page, FIRST_ROW, "orders/70");
			await broker.produce("orders", 99, 10);
			await see(page, FIRST_ROW, "orders/99");
			await see(page, "#partitions .count", "1–25 of 100 partitions");
			await see(page, "[aria-sort=descending] :focus", "Watermark");
			await takeScreenshot(page, "partitions");
			await page.keyboard.press("Space");
			await see(page, FIRST_ROW, "orders/0");

			edits["status.json"] = multiplyTopics;
			await see(page, "#advice",
				"Affected topics: t400, t401, t402, t403, t404 and 595 more.Next step: free disk space");
			assert.equal(await page.locator("#topics tbody tr").count(), 10);
			await page.press("#topics .next", "Enter");
			await see(page, "#topics .count", "11–20 of 1,000 topics");
			await see(page, FIRST_TOPIC, "t410");
			await page.fill("#topics input", "open");
			await page.press("#topics th button:text('Largest lag')", "Enter");
			await see(page, FIRST_TOPIC, "t399");
		});
	});

	it("works under a proxy's prefix, and shows values for mouse and keys", async (test) => {
		const broker = await Broker.create(test, "clicks = 2\norders = 2");
		await broker.produce("orders", 1, 5000);
		await withPage(await startProxy(test, broker, { "history.json": fillHistory }), {}, async (page) => {
			await takeScreenshot(page, "light");
			await page.press(".plot", "Home");
			await see(page, ".reading", "10 MiB/s 40,960 records/s");
			await page.hover(".plot", { position: { x: 320, y: 50 } });
			await see(page, ".reading", "99% within 20 ms · 8 fsyncs/s");
			await page.emulateMedia({ colorScheme: "dark" });
			await takeScreenshot(page, "dark");
			await broker.stop();
			await see(page, "#health.lost", "HTTP 502");
		});
	});

	it("shows a busy broker as healthy, in the picture for README", async (test) => {
		const broker = await Broker.create(test, "clicks = 4\norders = 4");
		const consumers = [
			["billing", "orders", 229, 12400], ["analytics", "clicks", 85, 30600], ["audit", "orders", 0, 12400],
		].map(([reader, topic, lag, rate]) =>
			({ reader, topic, lag, records_per_second: rate, partitions: 4, topic_partitions: 4, idle_seconds: 0 }));
		const edits = {
			"history.json": (body) => fillHistory(body, false).replace(/"reader_lag":(\d+)/g,
				'$&,"consumer":{"reader":"billing","topic":"orders","lag":$1}'),
			"status.json": (body) => {
				const status = JSON.parse(body);
				return JSON.stringify({ ...status, consumers, uptime_seconds: 3 * 86400,
					connections: { ...status.connections, open: 24 } });
			},
		};
		await withPage(await startProxy(test, broker, edits), { viewport: { width: 1000, height: 990 } }, async (page) => {
			await see(page, "#health.good", "2 workers serve 8 partitions");
			await see(page, "#charts", "10.5 MiB/s");
			const { y: height } = await page.locator("#disk").boundingBox();
			const clip = { x: 0, y: 0, width: 1000, height };
			await page.screenshot({ path: `${build}/screenshots/live-page.png`, clip, caret: "initial" });
		});
	});

	it("fits a phone, shows values for a touch, and keeps markup as text and offsets exact", async (test) => {
		const markup = "<b>bold</b><img src=x>&amp;";
		const broker = await Broker.create(test, "events = 2");
		const edits = { "history.json": fillHistory };
		await withPage(await startProxy(test, broker, edits), PHONE, async (page) => {
			await page.tap(".plot", { position: { x: 188, y: 50 } });
			await see(page, ".reading", "2 MiB/s 8,192 records/s");
			await takeScreenshot(page, "phone");
			edits["status.json"] = (body) => body.replace(/"(version|topic|state)":"/g, (key) => key + markup)
				.replace('"not_well":[]', `"not_well":["${markup}${"w".repeat(249)}","${markup}"]`)
				.replace('"high_watermark":0', '"high_watermark":9223372036854775806')
				.replace('"high_watermark":0', '"high_watermark":9223372036854775807');
			for (const selector of ["#about", "#sentence", "#details", "#advice", "#workers", FIRST_TOPIC, FIRST_ROW])
				await see(page, selector, markup);
			await page.tap("th button:text('Watermark')");
			await see(page, FIRST_ROW, "9223372036854775807");
			await see(page, FIRST_TOPIC, "18,446,744,073,709,551,613");
			await takeScreenshot(page, "markup");
		});
	});
});
