# shellcheck shell=bash
# The cases of the alert rules; run.sh turns them into input for "promtool test rules".
#
#   pages|warns|quiet ALERT MINUTES SENTENCE [SERIES VALUES]...
#
# Within MINUTES, only ALERT fires; for "quiet", no alert does. There is one value per minute: "1x3" is four ones,
# "5+2x2" is 5 7 9, and "stale" ends a series. The scrapes succeed unless the case begins with the series "up".
# Long cases save time: after "every 15 30", values are 15 minutes apart, MINUTES counts those steps, and the rules are
# evaluated every 30 minutes.

pages Down 5 'the broker is away' up '1 0x5'
pages Down 5 'the broker never finishes its start' up '1 0 1 0 1 0' logbroker_ready '1 stale 0 stale 0 stale'
pages Down 5 'a long start does not page for each worker' logbroker_ready 0x5 'logbroker_worker_up{worker="0"}' 0x5
quiet Down 20 'a planned restart takes two minutes and resets the counters' up '1 1 0 1x20' \
    logbroker_ready '1 0 stale 0 1x20' 'logbroker_worker_up{worker="0"}' '1 0 stale 0 1x20' \
    'logbroker_worker_restarts_total{reason="killed"}' '9 9 stale 0x20' logbroker_storage_errors_total '9 9 stale 0x20'

pages NotMonitored 7 'the last target disappears' up '1 stale'
quiet NotMonitored 9 'the target disappears briefly' up '1 stale _ 1x9'

pages WorkerDown 4 'one worker stays down' logbroker_ready 1x4 \
    'logbroker_worker_up{worker="0"}' 1x4 'logbroker_worker_up{worker="1"}' '1 0x4'
quiet WorkerDown 5 'a worker is replaced' logbroker_ready 1x5 'logbroker_worker_up{worker="0"}' '1 0 0 1x3'

pages WorkerFlapping 20 'a worker dies three times for different reasons' \
    'logbroker_worker_restarts_total{reason="killed"}' '0x15 1 2x3' 'logbroker_worker_restarts_total{reason="hung"}' '0x18 1 1'
quiet WorkerFlapping 20 'reloads replace a worker every minute' 'logbroker_worker_restarts_total{reason="requested"}' 0+1x20
quiet WorkerFlapping 20 'two workers die twice each' \
    'logbroker_worker_restarts_total{worker="0",reason="killed"}' '0x15 1 2x3' \
    'logbroker_worker_restarts_total{worker="1",reason="killed"}' '0x15 1 2x3'

pages GatewayDown 9 'the gateway stays down' logbroker_ready 1x9 logbroker_gateway_up '1 1 0x7'
pages GatewayDown 9 'the gateway serves only briefly' logbroker_ready 1x9 logbroker_gateway_up '1 0 0 1 0 0 0 1 0 0'
quiet GatewayDown 9 'the gateway is restarted once' logbroker_ready 1x9 logbroker_gateway_up '1 1 0 1x6'
quiet GatewayDown 9 'the broker starts slowly' logbroker_ready '0 0 0 1x6' logbroker_gateway_up '0 0 0 1x6'

pages GatewayFlapping 20 'the gateway dies three times between scrapes' logbroker_gateway_restarts_total '0x15 1 2 2 3 3'
quiet GatewayFlapping 20 'the gateway dies twice' logbroker_gateway_restarts_total '0x15 1 2x3'

pages PartitionClosed 3 'two partitions of a topic give one alert' \
    'logbroker_partition_failed{topic="t",partition="0"}' 1x3 'logbroker_partition_failed{topic="t",partition="1"}' 1x3
quiet PartitionClosed 5 'a partition reopens' logbroker_partition_failed '0 1 0x3'

pages WritesRefused 3 'the disk stays full' 'logbroker_writes_refused{resource="space"}' '0 1x3'
pages WritesRefused 3 'the broker restarts on a full disk' 'logbroker_writes_refused{resource="space"}' 0x3 \
    logbroker_data_free_bytes 4096x3
quiet WritesRefused 5 'a shortage passes at once' 'logbroker_writes_refused{resource="memory"}' '0 1 0x3'

pages DiskStalled 3 'two waiting workers give one alert' \
    'logbroker_worker_waiting_for_disk{worker="0"}' 1x3 'logbroker_worker_waiting_for_disk{worker="1"}' 1x3
quiet DiskStalled 5 'the disk stalls briefly' logbroker_worker_waiting_for_disk '0 1 0x3'

warns DiskLow 6 'the disk is almost full' logbroker_data_free_bytes 1e9x6
quiet DiskLow 9 'space is low just before retention runs' logbroker_data_free_bytes '2e9 1e9x2 2e9x6'

warns SlowFsync 12 'one flush in ten is slow' 'logbroker_fsync_duration_seconds_bucket{le="0.5"}' 0+54x12 \
    'logbroker_fsync_duration_seconds_bucket{le="1"}' 0+60x12 'logbroker_fsync_duration_seconds_bucket{le="+Inf"}' 0+60x12
quiet SlowFsync 20 'an idle broker has one slow flush' 'logbroker_fsync_duration_seconds_bucket{le="0.5"}' 0x20 \
    'logbroker_fsync_duration_seconds_bucket{le="1"}' '0 1x20' 'logbroker_fsync_duration_seconds_bucket{le="+Inf"}' '0 1x20'
quiet SlowFsync 12 'one flush in a thousand is slow' 'logbroker_fsync_duration_seconds_bucket{le="0.5"}' 0+999x12 \
    'logbroker_fsync_duration_seconds_bucket{le="1"}' 0+1000x12 'logbroker_fsync_duration_seconds_bucket{le="+Inf"}' 0+1000x12

warns StorageErrors 2 'one flush fails' 'logbroker_storage_errors_total{op="force"}' '0 1 1'
quiet StorageErrors 5 'the errors are old' 'logbroker_storage_errors_total{op="read"}' 3x5

warns ConnectionsRefused 12 'max_connections is too low' logbroker_connections_refused_total 0+1x12
warns ConnectionsRefused 12 'descriptors run out' logbroker_accept_pauses_total 0+1x12
warns ConnectionsRefused 12 'the workers lack memory' logbroker_connections_overflowed_total 0+1x12
warns ConnectionsRefused 12 'the gateway is full' logbroker_gateway_connections_refused_total 0+1x12
warns ConnectionsRefused 12 'the gateway lacks descriptors' logbroker_gateway_accept_pauses_total 0+1x12
warns ConnectionsRefused 12 'the gateway lacks memory' logbroker_gateway_memory_short_seconds_total 0+1x12 \
    'logbroker_gateway_answers_total{code="503"}' 0+1x12
quiet ConnectionsRefused 12 'requests only wait for memory' logbroker_gateway_memory_short_seconds_total 0+1x12 \
    'logbroker_gateway_answers_total{code="503"}' 3x12
quiet ConnectionsRefused 20 'all clients reconnect at once' logbroker_connections_refused_total '0 500x20'

age=logbroker_backup_age_seconds max_age=logbroker_backup_max_age_seconds known=logbroker_backup_age_known
warns BackupLate 9 'the backup stops' $age '5 5+60x8' $max_age 300x9 $known 1x9
warns BackupLate 9 'the backup never runs' $age 0+60x9 $max_age 300x9 $known 0x9
quiet BackupLate 9 'the destination is away for five minutes' $age '5+60x5 5x3' $max_age 300x9 $known 1x9
quiet BackupLate 9 'max_backup_age is off' $age 900000+60x9 $known 1x9

warns ConfigInvalid 17 'a failed reload is forgotten' logbroker_config_invalid '0 1x17'
quiet ConfigInvalid 20 'the typo is corrected after five minutes' logbroker_config_invalid '0 1x5 0x15'

warns RestartPending 62 'the restart is forgotten' logbroker_restart_pending '0 1x62'
quiet RestartPending 70 'the restart follows the reload' logbroker_restart_pending '0 1x30 0x40'

lag=logbroker_partition_reader_lag_records start=logbroker_partition_log_start_offset end=logbroker_partition_high_watermark
job_lag=logbroker_checkpoint_lag_records job_start=logbroker_checkpoint_log_start_offset job_offset=logbroker_checkpoint_offset

warns ReaderOvertaken 2 'a read asks for removed records' logbroker_partition_reads_overtaken_total '0 1 1'
warns ReaderOvertaken 17 'the log start passes a checkpoint' $job_start '0 1000x16' $job_offset 500x17 $job_lag 6000x17
quiet ReaderOvertaken 5 'the overtaken reads are old' logbroker_partition_reads_overtaken_total 3x5

job_age=logbroker_checkpoint_lag_seconds
warns JobLate 5 'two partitions pass 25 hours, and give one alert' \
    "$job_age{partition=\"0\"}" 89900+60x5 "$job_age{partition=\"1\"}" 89900+60x5
quiet JobLate 9 'a nightly job starts 50 minutes late' $job_age '89100+60x5 0+60x3'

warns CheckpointReportStale 17 'the cron line fails' logbroker_checkpoint_report_timestamp_seconds 0x17
quiet CheckpointReportStale 17 'the cron line fails for five minutes' logbroker_checkpoint_report_timestamp_seconds '0x5 360+60x11'

warns CheckpointReportIncomplete 17 'a position stays beyond the end' logbroker_checkpoint_report_incomplete 1x17
quiet CheckpointReportIncomplete 17 'a partition opens after five minutes' logbroker_checkpoint_report_incomplete '1x5 stale'

gone='logbroker_gone_follower_lag_records{topic="t",reader="a"}'
warns FollowerGone 17 'a follower stays away from one record' "$gone" '_ 1x16'
quiet FollowerGone 20 'a deployment takes ten minutes' "$gone" '100+100x9 stale'

# tests/unit/test_stuck.c shows when this series exists.
stuck='logbroker_stuck_follower_lag_records{topic="t",reader="a"}'
warns ReaderStuck 12 'a follower stays at one record' "$stuck" '_ 1x11'
warns ReaderStuck 20 'a follower is also gone between its restarts' "$stuck" 50+10x20 "$gone" "$(repeat 4 'stale 50x3')"
quiet ReaderStuck 30 'a batch or a linger takes 15 minutes' "$stuck" '_x5 500x9 stale _x4 400x9 stale'

warns ReaderFallingBehind 50 'a job fails at the same record of a busy topic' $end 9+1000x50 $lag 1+1000x50
warns ReaderFallingBehind 50 'a job fails at the same record, and its partition grows every 15 minutes' \
    $end '7x14 8x14 9x14 10x5' $lag '1x14 2x14 3x14 4x5'

warns ReaderFallingBehind 50 'a slow reader is missing between its batches' $end 20000+100x50 \
    $lag "$(printf '%s 0 ' {20000..22500..100})"
warns ReaderNearLogStart 30 'a slow reader is missing between its batches' $start 0+100x30 $end 5000+100x30 \
    $lag "$(printf '%s 0 ' {3000..5000..130})"

every 1 5
warns DiskFilling 75 'the disk is full in ten hours' logbroker_data_free_bytes 60e9-1e8x75
warns DiskFilling 100 'retention frees less than producers write' \
    logbroker_data_free_bytes "$(printf '%se9-5e8x9 ' {60..40..2})"
quiet DiskFilling 90 'the disk lasts a day' logbroker_data_free_bytes 144e9-1e8x90
quiet DiskFilling 120 'one import takes half of the space' logbroker_data_free_bytes '60e9x40 30e9x80'
quiet DiskFilling 120 'retention frees space every ten minutes' \
    logbroker_data_free_bytes "$(printf '%se6-5e8x9 ' {8000..7988})"
quiet DiskFilling 370 'retention frees space every three hours' \
    logbroker_data_free_bytes '3e9-1e8x10 20e9-1e8x180 20e9-1e8x180'

warns ReaderFallingBehind 50 'a reader has half the speed of the writers' $start 0x50 $end 0+100x50 $lag 0+50x50
quiet ReaderFallingBehind 60 'a replay from the log start catches up' $start 0x60 $end 90000+100x60 $lag '0x15 90000-20x44'
quiet ReaderFallingBehind 50 'the lag grows with the load, but stays seconds' $start 0x50 $end 0+6000x50 $lag 0+2x50
quiet ReaderFallingBehind 50 'a topic is idle, and its reader pauses at the log start' $start 500x50 $end 9000x50 $lag 8500x50 \
    $job_start 500x50 $job_offset 500x50 $job_lag 8500x50

quiet ReaderFallingBehind 50 'a job is gone until its next run' $start 0x50 $end 0+100x50 "$lag{}" 0+100x50
warns ReaderNearLogStart 30 'a reader is gone' $start 0+100x30 $end 5000+100x30 "$lag{}" 2000+100x30
warns ReaderNearLogStart 30 'a reader has stopped' $start 0+100x30 $end 5000+100x30 $lag 2000+100x30
warns ReaderNearLogStart 20 'a job has stopped, and retention removes one segment' \
    $job_start '0x7 1000x12' $job_offset 1500x20 $job_lag 6000+100x20
warns ReaderNearLogStart 20 'retention_age empties an idle topic' $start '0x7 1000x12' $end 3000x20 $lag 1500x20
quiet ReaderNearLogStart 60 'a slow replay from the log start catches up' \
    $start 0+100x60 $end 90000+100x60 $lag '0x15 90000-20x44' \
    $job_start '_x16 1600+100x44' $job_offset '_x16 1600+120x44' $job_lag '_x16 90000-20x44'
quiet ReaderNearLogStart 20 'retention has emptied a topic that was read' $start '0x5 900x14' $end 900x20 $lag 0x20 \
    $job_start '0x5 900x14' $job_offset 900x20 $job_lag 0x20
quiet ReaderNearLogStart 20 'a reader stays in the newer half of a short log' $start 0+100x20 $end 500+100x20 $lag 200x20

every 15 30
warns ReaderFallingBehind 104 'a job has stopped' $job_offset 0x104 $job_lag 0+100x104
quiet ReaderFallingBehind 110 'a job runs daily, and the load grows' $job_offset '0x95 9600x14' $job_lag '0+100x95 0+200x14'
quiet ReaderFallingBehind 110 'a job is rewound and catches up' $job_offset '90000+100x100 0+200x9' $job_lag '0x100 100100-100x9'
