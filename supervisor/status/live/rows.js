// The state of each worker, partition, topic and consumer, for the tables and the alarm.
import { isDiskFull } from "./disk.js";
import * as format from "./format.js";

/**
 * @import {Consumer, Log, Snapshot, Status, StuckFollower, Topic, Worker} from "./api.js"
 * @typedef {{text: string, tone: "neutral" | "good" | "warning" | "bad"}} State
 * @typedef {{rate: ?number, readers: ?number, lag: ?number}} Activity Unknown while the worker is down.
 * @typedef {{name: string, aliases: string, shown: State, stuck?: boolean}} Named The filter also searches `aliases`.
 * @typedef {Named & Activity & {index: number, slowest?: string}} Row `slowest` names the consumer that has the lag.
 * @typedef {Named & Consumer} ConsumerRow
 * @typedef {Row & {log: Log}} PartitionRow
 * @typedef {Row & {partitions: number, unread: number, records: ?bigint, size: number, settings: Topic | undefined}} TopicRow
 * `unread` counts the partitions that are known to have no reader.
 * @typedef {{name: string, size: number}} SpaceUser A topic, or "other files".
 */

const SILENT_S = 5;
const IDLE_S = 60;
const NAMED_USERS = 3;
const USER_SHARE = 10;

/** @type {State} */
const FOLLOWER_STUCK = { text: "follower stuck", tone: "warning" };
/** @type {State} */
const FOLLOWER_GONE = { text: "follower gone", tone: "warning" };

/**
 * @param {Worker} worker
 * @returns {State}
 */
export function describeWorker(worker) {
	if (worker.waiting_for_disk)
		return { text: "waiting for the disk", tone: "bad" };
	if (worker.state !== "serving")
		return { text: `${worker.failing ? "failing" : "down"} (${worker.state})`, tone: "bad" };
	if ((worker.heartbeat_age_seconds ?? 0) >= SILENT_S)
		return { text: "not responding", tone: "bad" };
	if (worker.slow_flushes)
		return { text: "serving, slow disk", tone: "warning" };
	if (worker.old_settings || worker.old_program)
		return { text: `serving, old ${worker.old_settings ? "settings" : "program"}`, tone: "warning" };
	return { text: "serving", tone: "good" };
}

/**
 * A partition keeps the state "open" while its worker is down, so the worker's state counts too.
 * @param {Log} log
 * @param {Worker} worker
 * @param {StuckFollower[]} stuck
 * @returns {State}
 */
function describePartition(log, worker, stuck) {
	if (log.state !== "open")
		return { text: log.state, tone: "bad" };
	if (describeWorker(worker).tone === "bad")
		return { text: worker.state === "serving" ? "worker stalled" : "worker down", tone: "bad" };
	if (log.writes_refused)
		return { text: `writes refused (${log.writes_refused})`, tone: "bad" };
	if (log.reader_overtaken)
		return { text: "reader overtaken", tone: "warning" };
	if (stuck.some(({ topic, partition }) => partition === log.partition && topic === log.topic))
		return FOLLOWER_STUCK;
	return { text: "open", tone: "good" };
}

/**
 * @param {Snapshot} snapshot
 * @returns {PartitionRow[]}
 */
export function listPartitions({ status: { workers, stuck_followers: stuck }, logs }) {
	return logs.map((log, index) => {
		const worker = workers[log.group];
		const activity = worker.state === "serving" ?
			{ rate: log.rate, readers: log.readers, lag: log.readers || log.reader_lag ? log.reader_lag : null } :
			{ rate: null, readers: null, lag: null };
		// Log lines and /healthz write TOPIC-N, and the tool writes TOPIC/N.
		const names = { name: `${log.topic}/${log.partition}`, aliases: `${log.topic}-${log.partition}` };
		return { ...activity, ...names, index, log, shown: describePartition(log, worker, stuck) };
	});
}

/**
 * Combines the known values; null if there is none.
 * @template T
 * @param {(?T)[]} values
 * @param {(a: T, b: T) => T} combine
 */
function combineKnown(values, combine) {
	return values.reduce((a, b) => a === null || b === null ? a ?? b : combine(a, b), null);
}

/** @param {Log} log */
function countRecords({ log_start: start, high_watermark: end }) {
	return start === null || end === null ? null : BigInt(end) - BigInt(start);
}

/**
 * @param {PartitionRow[]} rows
 * @returns {State}
 */
function describeTopic(rows) {
	const bad = rows.filter((row) => row.shown.tone === "bad");
	if (bad.length === 0)
		return (rows.find((row) => row.shown.tone === "warning") ?? rows[0]).shown;
	const text = [...new Set(bad.map((row) => row.shown.text))].join(", ");
	return { text: bad.length < rows.length ? `${text} (${bad.length} of ${rows.length})` : text, tone: "bad" };
}

/**
 * A consumer of a whole topic reads each of its partitions, so the readers are not added up.
 * @param {PartitionRow[]} partitions
 * @returns {TopicRow[]}
 */
export function listTopics(partitions) {
	/** @type {Map<string, PartitionRow[]>} */
	const topics = new Map(partitions.map((row) => [row.log.topic, []]));
	for (const row of partitions)
		topics.get(row.log.topic)?.push(row);
	return [...topics].map(([name, rows], index) => ({
		index, name, aliases: "", shown: describeTopic(rows), partitions: rows.length, settings: rows[0].log.settings,
		records: combineKnown(rows.map((row) => countRecords(row.log)), (a, b) => a + b),
		size: rows.reduce((sum, row) => sum + row.log.size_bytes, 0),
		rate: combineKnown(rows.map((row) => row.rate), (a, b) => a + b),
		readers: combineKnown(rows.map((row) => row.readers), Math.max),
		unread: rows.filter((row) => row.readers === 0).length,
		// The slowest reader may be on a partition whose worker is down.
		lag: rows.some((row) => row.readers === null) ? null : combineKnown(rows.map((row) => row.lag), Math.max),
	}));
}

/**
 * What fills a full disk or quota, largest first. pages_text.c has the same rule.
 * @param {Snapshot} snapshot
 * @param {TopicRow[]} topics
 * @returns {SpaceUser[]}
 */
export function listSpaceUsers({ status: { data_free_bytes: free }, history, logs }, topics) {
	const isFull = isDiskFull(free, logs);
	if (!isFull && !logs.some((log) => log.writes_refused === "quota"))
		return [];
	const other = topics.reduce((rest, topic) => rest - topic.size, (history.data_total_bytes ?? 0) - (free ?? 0));
	const users = [...topics, { name: "other files", size: isFull ? other : 0 }].sort((a, b) => b.size - a.size);
	return users.slice(0, NAMED_USERS).filter((user) => user.size > users[0].size / USER_SHARE);
}

/**
 * A topic that fills the disk is not shown as good, even if none of its writes was refused.
 * @param {TopicRow} topic
 * @param {SpaceUser[]} users
 * @returns {TopicRow}
 */
export function markSpaceUser(topic, users) {
	const text = topic.shown.tone === "good" ? "fills the disk" : `fills the disk, ${topic.shown.text}`;
	return users.includes(topic) ? { ...topic, shown: { text, tone: "bad" } } : topic;
}

/**
 * The broker reports a follower's topic also without show_readers.
 * @param {TopicRow} topic
 * @param {Status} status
 * @returns {TopicRow}
 */
export function markFollowers(topic, { stuck_followers: stuck, gone_followers: gone }) {
	if (topic.shown.tone !== "good")
		return topic;
	if (stuck.some((follower) => follower.topic === topic.name))
		return { ...topic, shown: FOLLOWER_STUCK };
	return gone.some((follower) => follower.topic === topic.name) ? { ...topic, shown: FOLLOWER_GONE } : topic;
}

/** @param {StuckFollower} follower */
function describeStuck({ partition, partitions }) {
	if (partition === null)
		return "stuck";
	return partitions > 1 ? `stuck in ${format.count(partitions, "partition")}` : `stuck in partition ${partition}`;
}

/**
 * Readers without a name are often single commands, so a pause or an unread partition is no problem for them.
 * @param {Consumer} consumer
 * @param {Status} status
 * @returns {State}
 */
function describeConsumer(consumer, status) {
	/** @param {{topic: string, reader: ?string}} follower */
	const isSame = ({ topic, reader }) => topic === consumer.topic && reader === consumer.reader;
	const gone = consumer.partitions > 0 ? "partly gone" : "gone";
	const stuck = status.stuck_followers.find(isSame);
	if (consumer.overtaken)
		return { text: consumer.gone ? `${gone}, overtaken` : "overtaken", tone: "bad" };
	if (stuck)
		return { text: describeStuck(stuck), tone: "warning" };
	if (status.gone_followers.some(isSame))
		return { text: gone, tone: "warning" };
	if (consumer.gone) // A job between its runs, or a follower that may still return in time.
		return { text: consumer.partitions > 0 ? "partly away" : "away", tone: "neutral" };
	if (consumer.idle_seconds >= IDLE_S)
		return { text: "idle", tone: consumer.reader ? "warning" : "good" };
	if (consumer.reader && consumer.partitions < consumer.topic_partitions)
		return { text: "partitions missing", tone: "warning" };
	return { text: "active", tone: "good" };
}

/**
 * @param {Status} status
 * @returns {ConsumerRow[]}
 */
export function listConsumers(status) {
	return (status.consumers ?? []).map((consumer) => ({ ...consumer, name: format.reader(consumer), aliases: consumer.topic,
		shown: describeConsumer(consumer, status) }));
}

/**
 * Gives the topic the total lag of its slowest consumer.
 * @param {TopicRow} topic
 * @param {ConsumerRow[]} consumers The largest lag first.
 * @returns {TopicRow}
 */
export function markSlowest(topic, consumers) {
	const slowest = topic.lag ? consumers.find((consumer) => consumer.topic === topic.name) : undefined;
	return slowest ? { ...topic, lag: slowest.lag, slowest: slowest.name } : topic;
}
