// The tables. Only one page each of consumers, topics and partitions is in the document, however many there are.
import { find, setChildren, setText } from "./dom.js";
import * as format from "./format.js";
import { describeWorker, listConsumers, markFollowers, markSlowest } from "./rows.js";

/**
 * @import {Gateway, Snapshot, Status, Worker} from "./api.js"
 * @import {ConsumerRow, Named, PartitionRow, Row, State, TopicRow} from "./rows.js"
 */
/**
 * @template T
 * @typedef {{title: string, cell: (row: T) => string | State, isText?: boolean, hint?: string}} Column
 */
/**
 * @template T
 * @typedef {Column<T> & {key: (row: T) => number | bigint | string}} SortedColumn
 */

/** @type {Column<Worker & {now: number}>[]} */
const WORKER_COLUMNS = [
	{ title: "Worker", isText: true, cell: (row) => String(row.worker) },
	{ title: "State", isText: true, cell: describeWorker },
	{ title: "Restarts", isText: true, cell: (row) => Object.entries(row.restarts)
		.flatMap(([reason, count]) => count ? `${count} ${reason}` : []).join(", ") || "none" },
	{ title: "Last restart", isText: true, cell: ({ last_restart: last, now }) =>
		last ? `${format.duration(now - last.unix_seconds)} ago (${last.reason})` : format.UNKNOWN },
	{ title: "Connections", cell: (row) => format.number(row.connections) },
	{ title: "PID", cell: (row) => String(row.pid ?? format.UNKNOWN) },
];

/** @type {Column<Gateway>[]} */
const GATEWAY_COLUMNS = [
	{ title: "Address", isText: true, cell: (row) => row.listen.join(", ") },
	{ title: "State", isText: true, cell: ({ state }) =>
		({ text: state,
			tone: state === "serving" ? "good" : ["starting", "stopping"].includes(state) ? "warning" : "bad" }) },
	{ title: "Restarts", cell: (row) => format.number(row.restarts) },
	{ title: "Connections", cell: (row) => format.number(row.connections) },
	{ title: "Followers", cell: (row) => format.number(row.followers) },
	{ title: "Buffered", cell: (row) => format.bytes(row.buffer_bytes) },
	{ title: "Records appended", cell: (row) => format.number(row.records_appended) },
	{ title: "Records read", cell: (row) => format.number(row.records_read) },
];

/** @type {SortedColumn<Named>} */
const STATE_COLUMN = { title: "State", isText: true, cell: (row) => row.shown,
	key: (row) => `${["bad", "warning", "good", "neutral"].indexOf(row.shown.tone)} ${row.stuck ? 0 : 1} ${row.shown.text}` };

/** @type {SortedColumn<ConsumerRow>[]} */
const CONSUMER_COLUMNS = [
	{ title: "Reader", isText: true, key: (row) => row.name, cell: (row) => row.name },
	STATE_COLUMN,
	{ title: "Topic", isText: true, key: (row) => row.topic, cell: (row) => row.topic },
	{ title: "Lag", hint: "Records left to read, in all partitions that it reads or has left",
		key: (row) => row.lag, cell: (row) => format.number(row.lag) },
	{ title: "Records/s", key: (row) => row.records_per_second, cell: (row) => format.number(row.records_per_second) },
	{ title: "Reads", hint: "A stopped process counts for another minute",
		key: (row) => row.partitions / row.topic_partitions,
		cell: (row) => describeShare(row.partitions, row.topic_partitions) },
	{ title: "Idle", hint: "Longest time since one of its processes asked or waited for records; " +
		"with --checkpoint, since its position moved in a partition",
		key: (row) => row.idle_seconds, cell: (row) => format.duration(row.idle_seconds) },
];

/** @type {Record<string, SortedColumn<Row>>} */
const SHARED = {
	name: { title: "", isText: true, key: (row) => row.index, cell: (row) => row.name },
	rate: { title: "Write rate", hint: "Mean over up to 5 minutes",
		key: (row) => row.rate ?? -1, cell: (row) => format.rate(row.rate) },
	readers: { title: "Readers", hint: "Connected readers",
		key: (row) => row.readers ?? -1, cell: (row) => format.number(row.readers) },
	lag: { title: "Largest lag", hint: "Records that the slowest reader has left to read, even if it is gone",
		key: (row) => row.lag ?? -1,
		cell: (row) => format.number(row.lag) + (row.lag && row.slowest ? ` (${row.slowest})` : "") },
};

/** @type {SortedColumn<TopicRow>[]} */
const TOPIC_COLUMNS = [
	{ ...SHARED.name, title: "Topic" },
	STATE_COLUMN,
	{ title: "Partitions", key: (row) => row.partitions, cell: (row) => format.number(row.partitions) },
	{ title: "Records", key: (row) => row.records ?? -1, cell: (row) => format.number(row.records) },
	{ title: "Size", key: (row) => row.size, cell: (row) => format.bytes(row.size) },
	SHARED.rate,
	{ title: "Retention", hint: "Limits of each partition; sorted by age, then by size", key: rankRetention,
		cell: describeRetention },
	{ ...SHARED.readers, cell: describeReaders,
		hint: "Connected readers of the partition that has the most, and how many partitions are read if some are not" },
	SHARED.lag,
];

/** @type {SortedColumn<PartitionRow>[]} */
const PARTITION_COLUMNS = [
	{ ...SHARED.name, title: "Partition" },
	STATE_COLUMN,
	{ title: "Worker", key: ({ log }) => log.group, cell: ({ log }) => String(log.group) },
	SHARED.rate,
	{ title: "Start", hint: "Offset of the first readable record",
		key: ({ log }) => BigInt(log.log_start ?? -1), cell: ({ log }) => log.log_start ?? format.UNKNOWN },
	{ title: "Watermark", hint: "Offset after the last readable record",
		key: ({ log }) => BigInt(log.high_watermark ?? -1), cell: ({ log }) => log.high_watermark ?? format.UNKNOWN },
	{ title: "Size", key: ({ log }) => log.size_bytes, cell: ({ log }) => format.bytes(log.size_bytes) },
	{ title: "Unsynced", key: ({ log }) => log.unsynced_bytes, cell: ({ log }) => format.bytes(log.unsynced_bytes) },
	{ title: "Segments", key: ({ log }) => log.segments, cell: ({ log }) => format.number(log.segments) },
	SHARED.readers,
	SHARED.lag,
];

/**
 * @param {number} read
 * @param {number} partitions
 */
function describeShare(read, partitions) {
	return `${format.number(read)} of ${format.count(partitions, "partition")}`;
}

/** @param {Status} status */
function describeOmitted({ consumers_omitted: omitted, consumers_incomplete: incomplete }) {
	return [omitted && `Left out: ${format.number(omitted)} with the least lag; "logbroker clients --summary" lists all.`,
		incomplete && "Some readers may be missing, because the broker's table of them is full."].filter(Boolean).join(" ");
}

/**
 * The lag covers only the partitions that are read, so the row says if some are not.
 * @param {TopicRow} row
 */
function describeReaders({ readers, partitions, unread }) {
	const share = describeShare(partitions - unread, partitions);
	return readers && unread ? `${format.number(readers)} (${share})` : format.number(readers);
}

/** @param {TopicRow} row */
function describeRetention({ settings }) {
	if (!settings)
		return format.UNKNOWN;
	const { retention_age_ms: age, retention_bytes: size } = settings;
	return [age && format.exactDuration(age / 1000), size && format.bytes(size)].filter(Boolean).join(" or ") || "unlimited";
}

/** @param {TopicRow} row */
function rankRetention({ settings }) {
	const unlimited = 2 ** 63;
	return (BigInt(settings?.retention_age_ms || unlimited) << 64n) + BigInt(settings?.retention_bytes || unlimited);
}

/**
 * @template T
 * @param {Element} body
 * @param {Column<T>[]} columns
 * @param {T[]} rows
 */
function showRows(body, columns, rows) {
	setChildren(body, "tr", rows, (line, row) => setChildren(line, "td", columns, (cell, column) => {
		const content = column.cell(row);
		setText(cell, typeof content === "string" ? content : content.text);
		cell.className = typeof content === "string" ? "" : `key ${content.tone}`;
		cell.setAttribute("data-title", column.title); // A narrow screen shows it above the value.
		cell.classList.toggle("text", Boolean(column.isText));
	}));
}

/**
 * @param {string} section
 * @param {{title: string, isText?: boolean}[]} columns
 */
function showHeadings(section, columns) {
	setChildren(find(`${section} thead tr`), "th", columns, (head, column) => {
		head.classList.toggle("text", Boolean(column.isText));
		setText(head, column.title);
	});
}

/**
 * A table with a filter, sorting and pages.
 * @template {Named} T
 */
class PagedTable {
	/**
	 * @param {string} noun The section's ID is its plural.
	 * @param {SortedColumn<T>[]} columns
	 * @param {number} pageRows
	 */
	constructor(noun, columns, pageRows) {
		this.noun = noun;
		this.columns = columns;
		this.pageRows = pageRows;
		this.section = find(`#${noun}s`);
		// Sorting by state puts problems first. Rows with the same state keep their order, so consumers stay sorted by lag.
		const column = /** @type {SortedColumn<T>} */ (STATE_COLUMN);
		this.view = { rows: /** @type {T[]} */ ([]), column, descending: false, page: 0 };
	}

	setUp() {
		const { section, view } = this;
		setChildren(find("thead tr", section), "th", this.columns, (head, column) => {
			const button = head.appendChild(document.createElement("button"));
			head.classList.toggle("text", Boolean(column.isText));
			setText(button, column.title);
			button.title = column.hint ?? "";
			button.onclick = () => this.show({ column,
				descending: column === view.column ? !view.descending : !column.isText, page: 0 });
		});
		find("input", section).oninput = () => this.show({ page: 0 });
		find(".previous", section).onclick = () => this.turnPage(-1);
		find(".next", section).onclick = () => this.turnPage(1);
	}

	/**
	 * The buttons are below the rows, and on a phone a page is several screens long. So a tap shows the top of the new
	 * page, and the focus moves there too. With the keyboard, the button keeps the focus and stays in view.
	 * @param {number} step
	 */
	turnPage(step) {
		const { page } = this.view;
		this.show({ page: page + step });
		const pressed = this.section.querySelector("nav :focus-visible");
		if (pressed) {
			pressed.scrollIntoView({ block: "nearest" });
		} else if (this.view.page !== page && this.section.getBoundingClientRect().top < 0) {
			this.section.scrollIntoView();
			find(".scroll", this.section).focus({ preventScroll: true });
		}
	}

	selectRows() {
		const { rows, column, descending } = this.view;
		const words = /** @type {HTMLInputElement} */ (find("input", this.section)).value.toLowerCase().split(/\s+/);
		return rows
			.filter((row) => words.every((word) =>
				`${row.name} ${row.aliases} ${row.shown.text}`.toLowerCase().includes(word)))
			.map((row) => ({ row, key: column.key(row) }))
			.sort((a, b) => (Number(a.key > b.key) - Number(a.key < b.key)) * (descending ? -1 : 1))
			.map(({ row }) => row);
	}

	/** @param {Partial<PagedTable<T>["view"]>} change */
	show(change) {
		const { section, noun, columns, pageRows } = this;
		const view = Object.assign(this.view, change);
		const rows = this.selectRows();
		view.page = Math.max(0, Math.min(view.page, Math.ceil(rows.length / pageRows) - 1));
		const first = view.page * pageRows;
		const end = Math.min(first + pageRows, rows.length);
		showRows(find("tbody", section), columns, rows.slice(first, end));
		setChildren(find("thead tr", section), "th", columns, (head, column) => {
			if (column === view.column)
				head.setAttribute("aria-sort", view.descending ? "descending" : "ascending");
			else
				head.removeAttribute("aria-sort");
		});
		const range = rows.length > pageRows ? `${format.number(first + 1)}–${format.number(end)} of ` : "";
		const none = view.rows.length > 0 ? `No ${noun} matches the filter.` : `No ${noun}s.`;
		setText(find(".count", section), rows.length > 0 ? range + format.count(rows.length, noun) : none);
		find("nav", section).hidden = rows.length <= pageRows;
		// A disabled button would lose the focus.
		find(".previous", section).setAttribute("aria-disabled", String(first === 0));
		find(".next", section).setAttribute("aria-disabled", String(end === rows.length));
	}
}

const consumerTable = new PagedTable("consumer", CONSUMER_COLUMNS, 10);
const topicTable = new PagedTable("topic", TOPIC_COLUMNS, 10);
const partitionTable = new PagedTable("partition", PARTITION_COLUMNS, 25);

export function setUpTables() {
	showHeadings("#workers", WORKER_COLUMNS);
	showHeadings("#gateway", GATEWAY_COLUMNS);
	consumerTable.setUp();
	topicTable.setUp();
	partitionTable.setUp();
}

/**
 * @param {Snapshot} snapshot
 * @param {TopicRow[]} topics
 * @param {PartitionRow[]} partitions
 */
export function showTables({ status, history }, topics, partitions) {
	const { workers, gateway } = status;
	const consumers = listConsumers(status);
	find("#consumers").hidden = !status.consumers;
	find("#consumers-off").hidden = Boolean(status.consumers);
	setText(find("#omitted"), describeOmitted(status));
	consumerTable.show({ rows: consumers });
	find("#gateway").hidden = !gateway;
	showRows(find("#gateway tbody"), GATEWAY_COLUMNS, gateway ? [gateway] : []);
	showRows(find("#workers tbody"), WORKER_COLUMNS, workers.map((worker) => ({ ...worker, now: history.unix_ms / 1000 })));
	for (const note of document.querySelectorAll(".period"))
		setText(note, `Write rate: mean of the last ${format.duration(history.written_ms / 1000)}`);
	topicTable.show({ rows: topics.map((topic) => markSlowest(markFollowers(topic, status), consumers)) });
	partitionTable.show({ rows: partitions });
}
