// Reads the broker's routes; logsupervisor(8) describes their members. URLs are relative, so a proxy may add a prefix.

/**
 * @typedef {{crashes: number, last_crash_unix_seconds: ?number}} Crashes
 * @typedef {{worker: number, pid: ?number, state: string, failing: boolean, waiting_for_disk: boolean, slow_flushes: boolean,
 *     old_settings: boolean, old_program: boolean, heartbeat_age_seconds: ?number, connections: number,
 *     restarts: Record<string, number>, last_restart: ?{reason: string, unix_seconds: number}} & Crashes} Worker
 * @typedef {{topic: string, partition: number, group: number, state: string, writes_refused: ?string, log_start: ?string,
 *     high_watermark: ?string, size_bytes: number, segments: number, unsynced_bytes: number, readers: ?number,
 *     reader_lag: ?number, reader_overtaken: boolean}} Partition
 * @typedef {{listen: string[], state: string, pid: ?number, restarts: number, connections: number, followers: number,
 *     buffer_bytes: number, records_appended: number, records_read: number} & Crashes} Gateway
 * @typedef {{topic: string, reader: ?string, lag: number, partitions: number, topic_partitions: number,
 *     records_per_second: number, idle_seconds: number, overtaken: boolean, gone: boolean, stuck: boolean}} Consumer
 * @typedef {{topic: string, reader: ?string, lag: number, idle_seconds: number}} GoneFollower
 * @typedef {{topic: string, reader: ?string, lag: number, still_seconds: number, partition: ?number,
 *     partitions: number}} StuckFollower
 * @typedef {{name: string, late: boolean, text: string}} BackupProblem
 * @typedef {{age_seconds: number, age_known: boolean, max_age_seconds: ?number, overdue: boolean, report_age_seconds: ?number,
 *     copied_bytes: ?number, total_bytes: ?number, problems: BackupProblem[]}} Backup
 * @typedef {{version: string, uptime_seconds: number, ready: boolean, stopping: boolean, data_free_bytes: ?number,
 *     connections: {open: number}, restart_pending: string[], workers: Worker[], partitions: Partition[],
 *     gateway: ?Gateway, max_connections: number, config_invalid: boolean, consumers: ?Consumer[], consumers_omitted?: number,
 *     consumers_incomplete?: boolean, gone_followers: GoneFollower[], stuck_followers: StuckFollower[], backup: ?Backup,
 *     not_well: string[]}} Status
 * @typedef {{age_ms: number, duration_ms: number, produced_records: number, produced_bytes: number, fetched_bytes: number,
 *     fsyncs: number, fsync_mean_us: ?number, fsync_p99_us: ?number, reader_lag: ?number, size_bytes: number,
 *     data_free_bytes: ?number, consumer?: Consumer}} Sample
 * @typedef {{topic: string, segment_bytes: number, retention_bytes: number, retention_age_ms: number,
 *     retention_check_interval_ms: number, written_bytes: number[]}} Topic
 * @typedef {{unix_ms: number, data_total_bytes: ?number, written_ms: number, samples: Sample[], topics: Topic[]}} History
 * @typedef {Partition & {settings: Topic | undefined, rate: number}} Log A partition with its write rate in bytes per second.
 * @typedef {{status: Status, history: History, logs: Log[]}} Snapshot
 */

const HEADERS_TIMEOUT_MS = 4000;
const BODY_TIMEOUT_MS = 30000;

/** @param {string} url */
async function fetchText(url) {
	const controller = new AbortController();
	const fail = () => {
		throw new Error(controller.signal.aborted ? "The request timed out" : "The connection failed");
	};
	let timer = setTimeout(() => controller.abort(), HEADERS_TIMEOUT_MS);
	try {
		const response = await fetch(url, { signal: controller.signal }).catch(fail);
		if (!response.ok)
			throw new Error(`The answer for ${url} was HTTP ${response.status}`);
		clearTimeout(timer);
		timer = setTimeout(() => controller.abort(), BODY_TIMEOUT_MS);
		return await response.text().catch(fail);
	} finally {
		clearTimeout(timer);
	}
}

/**
 * Offsets become strings, because a JavaScript number has only 53 bits.
 * @param {string} url
 */
async function fetchJson(url) {
	const text = await fetchText(url);
	try {
		return JSON.parse(text.replace(/("(?:log_start|high_watermark)":)(-?\d+)/g, '$1"$2"'));
	} catch {
		throw new Error(`The answer for ${url} was not JSON`);
	}
}

/** @returns {Promise<Snapshot>} */
export async function fetchSnapshot() {
	/** @type {[Status, History]} */
	const [status, history] = await Promise.all([fetchJson("status.json"), fetchJson("history.json")]);
	const topics = new Map(history.topics.map((topic) => [topic.topic, topic]));
	const logs = status.partitions.map((partition) => {
		const settings = topics.get(partition.topic);
		const written = settings?.written_bytes[partition.partition] ?? 0;
		return { ...partition, settings, rate: written / Math.max(1, history.written_ms / 1000) };
	});
	return { status, history, logs };
}
