# Computes the figures of one case, as shell assignments. The input is the samples: outputs of status, each with its time.
# The last sample is that of the power cut. $from is the time at which the measurement began, $dd the disk's bytes per second,
# and $recovered the output of status after the cut. All figures but rate, bytes and broken are in seconds.
#
#   oldest     the age of the oldest acknowledged record that the cut took; too high by at most one sampling interval
#   lost       the bytes that the cut took, in seconds of the disk
#   unflushed  the most unflushed bytes of any sample, in seconds of the disk
#   rate       the acknowledged or the flushed bytes per second, whichever is less, as a part of the disk's rate
#   bytes      the bytes that the disk has written for each flushed byte
#   wait       the longest time in which the busy topic did not grow, since the start of the load
#   broken     the number of partitions that did not open after the cut, or lost flushed records

def total(field): [.partitions[] | field] | add;
def flushed: total(.size_bytes - .unsynced_bytes);

# Flushes end in steps, so a fitted line is steadier than the difference between two samples.
def slope(value): map({ x: .time, y: value }) | (map(.x) | add / length) as $x | (map(.y) | add / length) as $y |
	(map((.x - $x) * (.y - $y)) | add) / (map((.x - $x) * (.x - $x)) | add);

. as $samples | last as $cut | map(select(.time >= $from)) as $measured | $recovered[0] as $after |
[$after.partitions | to_entries[] | .key as $i | .value + { before: $cut.partitions[$i], index: $i }] as $logs |
{
	oldest: ([$logs[] | . as $log | $samples | map(select(.partitions[$log.index].high_watermark <= $log.high_watermark)) |
	    $cut.time - (last // $samples[0]).time] | max),
	lost: (([$logs[] | [.before.size_bytes - .size_bytes, 0] | max] | add) / $dd),
	unflushed: (($measured | map(total(.unsynced_bytes)) | max) / $dd),
	rate: (($measured | [slope(total(.size_bytes)), slope(flushed)] | min) / $dd),
	bytes: ($measured | slope(.disk_bytes) / slope(flushed)),
	wait: (group_by(total(select(.topic == "busy").high_watermark)) | map(last.time - first.time) | max),
	broken: ($logs | map(select(.state != "open" or .high_watermark < .before.durable_end)) | length)
} | to_entries[] | "\(.key)=\(.value * 1000 | round / 1000)"
