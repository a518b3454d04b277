// Followers that stand still, and readers that only look so. Brokers and readers are real; the tests move their clocks.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Broker } from "./broker.js";
import { WIDE_PHONE, browser, see, takeScreenshot, withPage } from "./browser.js";

const FIRST_CONSUMER = "#consumers tbody tr:first-child";
const FIRST_TOPIC = "#topics tbody tr:first-child";
const FIRST_PARTITION = "#partitions tbody tr:first-child";

/**
 * @param {import("node:test").TestContext} test
 * @param {number[]} records By partition of the topic "orders".
 */
async function createBroker(test, records, setting = "show_readers = yes") {
	const topics = `clicks = 1\norders = ${records.length}`;
	const broker = await Broker.create(test, `${topics}\n[gateway]\nlisten = 127.0.0.1:0`, setting);
	await broker.restartWithFakeClocks();
	for (const [partition, count] of records.entries())
		await broker.produce("orders", partition, count);
	return broker;
}

/**
 * Waits until the broker's row of a reader passes a test.
 * @param {Broker} broker
 * @param {string} name
 * @param {(row: object) => boolean} passes
 */
async function awaitRow(broker, name, passes) {
	for (const deadline = Date.now() + 60000; Date.now() < deadline; await sleep(50))
		if ((await broker.readStatus()).consumers.some((row) => row.reader === name && passes(row)))
			return;
	assert.fail(`${name} did not pass ${passes}`);
}

/**
 * Calls `act` and moves the clock in turns, for at most `minutes`. Returns true as soon as the broker reports a stuck follower.
 * @param {Broker} broker
 * @param {{minutes: number, stepSeconds: number}} time
 * @param {() => Promise<unknown>} act
 */
async function watchFor(broker, { minutes, stepSeconds }, act) {
	for (let seconds = 0; seconds < 60 * minutes; seconds += stepSeconds) {
		await act();
		if ((await broker.readStatus()).stuck_followers.length > 0)
			return true;
		await broker.passTime(stepSeconds);
	}
	return false;
}

/**
 * Runs a consumer until it dies at its first record of partition 1.
 * @param {import("node:test").TestContext} test
 * @param {Broker} broker
 */
async function crashOnce(test, broker) {
	const consumer = await broker.consume(test, "billing", "orders", {}, ({ partition }) => {
		if (partition === 1)
			throw new Error("a bad record");
	});
	assert.deepEqual(await once(consumer, "exit"), [1, null]);
}

/**
 * Checks the page on a desktop and on a phone.
 * @param {Broker} broker
 * @param {string} name Of the screenshots.
 * @param {(page: import("playwright-core").Page) => Promise<void>} check
 */
async function checkBothWidths(broker, name, check) {
	for (const [suffix, options] of [["", {}], ["-phone", WIDE_PHONE]])
		await withPage(broker.url, options, async (page) => {
			await check(page);
			await takeScreenshot(page, name + suffix);
		});
}

/**
 * @param {import("playwright-core").Page} page
 * @param {string} pattern The headline's middle, as a regular expression.
 */
async function seeStuck(page, pattern) {
	await see(page, ".warning #sentence", new RegExp(`^Serving, but ${pattern} unread records in orders\\.$`));
	await see(page, "#advice", "read its log");
	assert.doesNotMatch(await page.textContent("#advice"), /start|forget/);
	await see(page, FIRST_TOPIC, /^ordersfollower stuck/);
}

describe("the live page and followers that stand still", { concurrency: 6 }, () => {
	after(() => browser.close());

	it("names a follower whose command hangs", async (test) => {
		const broker = await createBroker(test, [149]);
		broker.follow(test, "--checkpoint", `${broker.directory}/position`, "--from", "earliest", "orders",
			"--exec-batch", "tail -f /dev/null --pid $PPID");
		// The tool reports its position every 5 s of real time, and counts as gone after 60 s of the broker's time.
		assert.ok(await watchFor(broker, { minutes: 7, stepSeconds: 4 }, () => sleep(500)));
		await checkBothWidths(broker, "stuck-command", async (page) => {
			await seeStuck(page, "follower \\S*position has not moved for \\d+ minutes, with 149");
			await see(page, FIRST_CONSUMER, /positionstuckorders149/);
		});
	});

	it("names a follower that dies every 10 s, until it has passed the bad record", async (test) => {
		const broker = await createBroker(test, [0, 5149]);
		assert.ok(await watchFor(broker, { minutes: 6, stepSeconds: 10 }, () => crashOnce(test, broker)));
		await checkBothWidths(broker, "stuck-loop", async (page) => {
			await seeStuck(page, "follower billing has not moved for \\d+ minutes, with 5,149");
			await see(page, FIRST_CONSUMER, /^billingstuckorders5,149/);
		});
		await broker.consume(test, "billing", "orders");
		await withPage(broker.url, {}, async (page) => {
			await see(page, "#health.good", "Healthy");
			assert.doesNotMatch(await page.innerText("main"), /stuck/);
		});
	});

	it("reports a follower that dies every 300 s, without its name unless show_readers is on", async (test) => {
		const broker = await createBroker(test, [0, 40], "");
		assert.ok(await watchFor(broker, { minutes: 15, stepSeconds: 300 }, () => crashOnce(test, broker)));
		await broker.passTime(240);
		await checkBothWidths(broker, "stuck-unnamed", async (page) => {
			await seeStuck(page, "a follower has not moved for \\d+ minutes, with 40");
			await see(page, "#details", "a follower is gone");
			assert.doesNotMatch(await page.content(), /billing/);
		});
	});

	it("names the partition of a restart loop whose other partition still moves", async (test) => {
		const broker = await createBroker(test, [0, 12]);
		assert.ok(await watchFor(broker, { minutes: 32, stepSeconds: 50 }, async () => {
			await broker.produce("orders", 0, 1);
			await crashOnce(test, broker);
		}));
		await checkBothWidths(broker, "stuck-partition", async (page) => {
			await seeStuck(page, "follower billing has not moved in partition 1 for 3\\d minutes, with 12");
			await see(page, FIRST_CONSUMER, /^billingstuck in partition 1orders/);
			await see(page, FIRST_PARTITION, /^orders\/1follower stuck/);
		});
	});

	it("names one hung share of three, above a job with a larger lag", async (test) => {
		const broker = await createBroker(test, [20, 20, 20, 20, 20, 20]);
		await broker.produce("clicks", 0, 9000);
		await broker.read("nightly", "clicks", [0]);
		for (const share of [0, 1, 2])
			await broker.consume(test, "billing", "orders", { share: [share, 3] },
				({ partition }) => partition % 3 === 1 && new Promise(() => setInterval(() => {}, 1000)));
		await awaitRow(broker, "billing", (row) => row.partitions === 6 && row.lag === 40);
		assert.ok(await watchFor(broker, { minutes: 7, stepSeconds: 10 }, async () => {
			await broker.produce("orders", 0, 1);
			await awaitRow(broker, "billing", (row) => row.lag === 40);
		}));
		await checkBothWidths(broker, "stuck-share", async (page) => {
			await seeStuck(page,
				"follower billing has not moved in partition [14] and 1 more for \\d+ minutes, with 40");
			await see(page, FIRST_CONSUMER, /^billingstuck in 2 partitionsorders40/);
			await see(page, `${FIRST_CONSUMER} + tr`, /^nightlyawayclicks9,000/);
		});
	});

	it("names neither a slow follower, nor one without a lag, nor a job between its runs", async (test) => {
		const broker = await createBroker(test, Array(8).fill(1000));
		assert.deepEqual(await once(await broker.consume(test, "nightly", "orders", { until: "now" }), "exit"), [0, null]);
		await broker.produce("orders", 0, 300);
		await broker.consume(test, "audit", "clicks");
		await awaitRow(broker, "audit", (row) => row.lag === 0);
		// The function returns when the test has moved the clock.
		const slow = await broker.consume(test, "billing", "orders", {}, () =>
			new Promise((resolve) => process.once("message", resolve).send("working")));
		const finishRecord = async () => {
			slow.send("done");
			await once(slow, "message");
			await awaitRow(broker, "billing", (row) => row.idle_seconds <= 60);
		};
		await once(slow, "message");
		assert.ok(!await watchFor(broker, { minutes: 10, stepSeconds: 4 }, finishRecord));
		const pace = setInterval(() => slow.send("done"), 4000).unref(); // A browser can take a minute to start.
		await checkBothWidths(broker, "not-stuck", async (page) => {
			await see(page, "#health.good", "Healthy");
			for (const row of [/^billingactiveorders[78],\d{3}/, /^auditactiveclicks0/, /^nightlyawayorders30\d/])
				await see(page, "#consumers tr", row);
			assert.equal(await page.locator("main .warning, main .bad").count(), 0);
		});
		// The broker does watch this reader: it reports a call that does not return.
		clearInterval(pace);
		assert.ok(await watchFor(broker, { minutes: 7, stepSeconds: 10 },
			() => awaitRow(broker, "billing", (row) => !row.gone)));
	});
});
