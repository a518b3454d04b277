// The card of the continuous backup. It is hidden unless a backup has reported, also before a restart, or is expected.
import { find, setChildren, setText } from "./dom.js";
import * as format from "./format.js";

/** @import {Backup} from "./api.js" */

/**
 * An unknown age counts from the first report or the broker's start, so it is not shown as an age.
 * @param {Backup} backup
 */
function describeAge(backup) {
	if (backup.age_known)
		return `${format.duration(backup.age_seconds)} old`;
	return backup.report_age_seconds === null ? "No report" : "Not complete yet";
}

/** @param {Backup} backup */
function* listNotes(backup) {
	if (backup.copied_bytes !== null)
		yield `Copied ${format.bytes(backup.copied_bytes)} of ${format.bytes(backup.total_bytes)}.`;
	if (backup.report_age_seconds !== null)
		yield `The last report came ${format.duration(backup.report_age_seconds)} ago.`;
	else
		yield "It has not reported since the broker started.";
	if (backup.max_age_seconds !== null)
		yield `It is overdue after ${format.exactDuration(backup.max_age_seconds)} (max_backup_age).`;
	else
		yield "It is never overdue, because max_backup_age is off.";
}

/** @param {?Backup} backup */
export function showBackup(backup) {
	find("#backup").hidden = !backup;
	if (!backup)
		return;
	setText(find("#backup-age"), describeAge(backup));
	find("#backup-age").classList.toggle("warning", backup.overdue);
	find("#backup .bar").hidden = backup.copied_bytes === null;
	find("#bar-copied").style.width = `${100 * (backup.copied_bytes ?? 0) / (backup.total_bytes || 1)}%`;
	setChildren(find("#backup-problems"), "p", backup.problems,
		(line, { late, text }) => setText(line, `The backup is ${late ? "late" : "doubtful"}: ${text}.`));
	setText(find("#backup-notes"), [...listNotes(backup)].join(" "));
}
