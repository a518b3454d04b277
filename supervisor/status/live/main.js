// Polls the broker while the page is visible, and passes each snapshot to the parts of the page.
import { fetchSnapshot } from "./api.js";
import { showBackup } from "./backup.js";
import { setUpCharts, showCharts } from "./charts.js";
import { forecastDisk, showDisk } from "./disk.js";
import { find, setText } from "./dom.js";
import * as format from "./format.js";
import { judgeHealth, showHealth } from "./health.js";
import { listPartitions, listSpaceUsers, listTopics, markSpaceUser } from "./rows.js";
import { setUpTables, showTables } from "./tables.js";

const POLL_MS = 2000;
const POLL_MAX_MS = 30000;
const POLL_MS_PER_PARTITION = 1; // A large status is requested less often.

/** @type {?number} */
let receivedMs = null;

/** @param {import("./api.js").Snapshot} snapshot */
function showSnapshot(snapshot) {
	const { status, history } = snapshot;
	const forecast = forecastDisk(snapshot);
	const partitions = listPartitions(snapshot);
	const topics = listTopics(partitions);
	const users = listSpaceUsers(snapshot, topics);
	find("main").hidden = false;
	setText(find("#about"), [location.host, `version ${status.version}`, `up ${format.duration(status.uptime_seconds)}`,
		format.count(status.connections.open, "connection").replace(" ", "\u00a0")].join(" · "));
	setText(find("#updated"), `Updated ${format.clock(history.unix_ms)}`);
	showHealth(judgeHealth(snapshot, forecast, topics, users));
	showDisk(snapshot, forecast);
	showBackup(status.backup);
	showTables(snapshot, topics.map((topic) => markSpaceUser(topic, users)), partitions);
	showCharts(history);
}

/** @param {unknown} error */
function showFailure(error) {
	const details = [`${error instanceof Error ? error.message : error}. This page keeps trying.`];
	if (receivedMs !== null)
		details.push(`The values below are ${format.duration((Date.now() - receivedMs) / 1000)} old.`);
	showHealth({ tone: "lost", sentence: "No connection to the broker.", details,
		advice: ['Next step: run "logbroker status" on the broker\'s machine.'] });
}

async function poll() {
	if (document.hidden) {
		document.title = `logbroker ${location.host}`; // The health in the title would become stale.
		document.addEventListener("visibilitychange", poll, { once: true });
		return;
	}
	let pauseMs = POLL_MS;
	try {
		const snapshot = await fetchSnapshot();
		showSnapshot(snapshot);
		receivedMs = Date.now();
		pauseMs = Math.min(Math.max(POLL_MS, snapshot.logs.length * POLL_MS_PER_PARTITION), POLL_MAX_MS);
	} catch (error) {
		showFailure(error);
	}
	setTimeout(poll, pauseMs);
}

setUpCharts();
setUpTables();
poll();
