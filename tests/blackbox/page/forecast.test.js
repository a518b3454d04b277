// The time until the disk is full, and the warning about it.
import assert from "node:assert/strict";
import { test } from "node:test";
import { forecastDisk } from "../../../supervisor/status/live/disk.js";
import { judgeHealth } from "../../../supervisor/status/live/health.js";
import { listSpaceUsers, markSpaceUser } from "../../../supervisor/status/live/rows.js";

/** A log that grows by 1 kB per second. */
const log = (settings = {}, size = 0) =>
	({ rate: 1e3, size_bytes: size, settings: { segment_bytes: 100e3, retention_check_interval_ms: 0, ...settings } });

/** @param {number[]} free The free kB, minute by minute. */
const sample = (...free) => free.map((kB, i) => ({ age_ms: (free.length - i) * 60000, size_bytes: 0, data_free_bytes: kB * 1e3 }));

// 3,600 kB are free.
for (const [name, logs, history, expected] of [
	["an idle broker fills nothing", [], {}, /^not filling.*Healthy/],
	["a short history gives no estimate", [log()], { written_ms: 5000 }, /^measuring/],
	["rates add up", [log(), log()], {}, /Serving, but the disk will be full in about 30 minutes/],
	["retention by size ends the growth", [log({ retention_bytes: 3000e3 })], {},
		/^limited.*nothing: about 60 minutes.*Healthy/],
	["a log exceeds its limit by a segment", [log({ retention_bytes: 3550e3 })], {}, /^about 60 minutes/],
	["a log at its limit takes no more", [log({ retention_bytes: 9000e3 }, 9100e3)], {}, /^limited/],
	["retention by age ends the growth", [log({ retention_age_ms: 3e6 })], {}, /^limited/],
	["retention by age can be too late", [log({ retention_age_ms: 4e6 })], {}, /^about 60 minutes/],
	["a log without retention fills the rest", [log(), log({ retention_bytes: 500e3 })], {}, /^about 50 minutes/],
	["other files that keep growing count", [], { samples: sample(3840, 3720, 3600) }, /^about 30 minutes/],
	["one new file is no trend", [], { samples: sample(9000, 9000, 3600) }, /^not filling/],
	["refused writes need attention", [{ ...log(), writes_refused: "space" }], {},
		/^full now.*attention: writes to 1 partition/],
]) {
	test(name, () => {
		const status = { not_well: [], ready: true, data_free_bytes: 3600e3, workers: [], partitions: logs,
			restart_pending: [], connections: {}, gone_followers: [], stuck_followers: [] };
		const snapshot = { status, logs, history: { written_ms: 300000, samples: [], ...history } };
		const forecast = forecastDisk(snapshot);
		assert.match(`${forecast.text} ${forecast.basis} ${judgeHealth(snapshot, forecast, [], []).sentence}`, expected);
	});
}

// A write to the topic "small" was refused. The topic "big" has 900 bytes.
for (const [name, cause, total, advice, state] of [
	["a full disk names the topic that fills it", "space", 920, "Most space is used by big (900 B).", "fills the disk"],
	["other files can fill the disk", "space", 11150, "Most space is used by other files (10 KiB).", "open"],
	["a quota ignores other files", "quota", 11150, "Most space is used by big (900 B).", "fills the disk"],
	["a lack of memory blames no topic for its size", "memory", 920, "Affected topic: small.", "open"],
]) {
	test(name, () => {
		const status = { not_well: [], ready: true, data_free_bytes: 2 ** 20, workers: [], restart_pending: [],
			connections: {}, gone_followers: [], stuck_followers: [] };
		const history = { written_ms: 0, data_total_bytes: total - 5 + 2 ** 20 };
		const snapshot = { status, history, logs: [{ writes_refused: cause }] };
		const big = { name: "big", size: 900, shown: { text: "open", tone: "good" } };
		const topics = [{ name: "small", size: 5, shown: { tone: "bad" } }, big];
		const users = listSpaceUsers(snapshot, topics);
		const health = judgeHealth(snapshot, forecastDisk(snapshot), topics, users);
		assert.deepEqual([health.advice.slice(0, -1), health.details], [[advice], []]);
		assert.equal(markSpaceUser(big, users).shown.text, state);
	});
}

test("an error in broker.ini is a warning", () => {
	const status = { not_well: [], ready: true, data_free_bytes: 2 ** 40, workers: [], restart_pending: [], connections: {},
		config_invalid: true, gone_followers: [], stuck_followers: [] };
	const snapshot = { status, history: { written_ms: 0, samples: [] }, logs: [] };
	assert.match(judgeHealth(snapshot, forecastDisk(snapshot), [], []).sentence, /broker.ini has an error/);
});

test("a full second disk is not blamed on data_dir", () => {
	const status = { not_well: [], ready: true, data_free_bytes: 72 * 2 ** 30, workers: [], restart_pending: [],
		connections: {}, gone_followers: [], stuck_followers: [] };
	const history = { written_ms: 0, data_total_bytes: 100 * 2 ** 30 };
	const snapshot = { status, history, logs: [{ writes_refused: "space" }] };
	const topics = [{ name: "linked", size: 5, shown: { tone: "bad" } }];
	const forecast = forecastDisk(snapshot);
	const health = judgeHealth(snapshot, forecast, topics, listSpaceUsers(snapshot, topics));
	assert.deepEqual([forecast.text, health.tone, health.advice[0]], ["measuring…", "bad", "Affected topic: linked."]);
});

test("under 1 MiB free, the users of the space are named before any refusal", () => {
	const status = { not_well: [], ready: true, data_free_bytes: 2 ** 20 - 1, workers: [], partitions: [],
		restart_pending: [], connections: {}, gone_followers: [], stuck_followers: [] };
	const snapshot = { status, history: { written_ms: 0 }, logs: [] };
	const topics = [{ name: "big", size: 900, shown: { tone: "good" } }];
	const health = judgeHealth(snapshot, forecastDisk(snapshot), topics, listSpaceUsers(snapshot, topics));
	assert.deepEqual([health.sentence, health.advice[0]],
		["Serving, but the disk is full.", "Most space is used by big (900 B)."]);
});
