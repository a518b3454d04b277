# shellcheck shell=bash
# The cases of the alert rules; run.sh turns them into input for "promtool test rules".
#
#   pages|warns|quiet ALERT MINUTES SENTENCE [SERIES VALUES]...
#
# Within MINUTES, only ALERT fires; for "quiet", no alert does. There is one value per minute: "1x3" is four ones,
# "5+2x2" is 5 7 9, and "stale" ends a series. The scrapes succeed unless the case begins with the series "up".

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

pages PartitionClosed 3 'two partitions of a topic give one alert' \
    'logbroker_partition_failed{topic="t",partition="0"}' 1x3 'logbroker_partition_failed{topic="t",partition="1"}' 1x3
quiet PartitionClosed 5 'a partition reopens' logbroker_partition_failed '0 1 0x3'

pages WritesRefused 3 'the disk stays full' 'logbroker_writes_refused{resource="space"}' '0 1x3'
quiet WritesRefused 5 'a shortage passes at once' 'logbroker_writes_refused{resource="memory"}' '0 1 0x3'

pages DiskStalled 3 'two waiting workers give one alert' \
    'logbroker_worker_waiting_for_disk{worker="0"}' 1x3 'logbroker_worker_waiting_for_disk{worker="1"}' 1x3
quiet DiskStalled 5 'the disk stalls briefly' logbroker_worker_waiting_for_disk '0 1 0x3'

warns DiskFilling 75 'the disk is full in ten hours' logbroker_data_free_bytes 60e9-1e8x75
warns DiskFilling 100 'retention frees less than producers write' \
    logbroker_data_free_bytes "$(printf '%se9-5e8x9 ' {60..40..2})"
quiet DiskFilling 90 'the disk lasts a day' logbroker_data_free_bytes 144e9-1e8x90
quiet DiskFilling 120 'one import takes half of the space' logbroker_data_free_bytes '60e9x40 30e9x80'
quiet DiskFilling 120 'retention frees space every ten minutes' \
    logbroker_data_free_bytes "$(printf '%se6-5e8x9 ' {8000..7988})"
quiet DiskFilling 370 'retention frees space every three hours' \
    logbroker_data_free_bytes '3e9-1e8x10 20e9-1e8x180 20e9-1e8x180'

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
quiet ConnectionsRefused 20 'all clients reconnect at once' logbroker_connections_refused_total '0 500x20'

warns RestartPending 62 'the restart is forgotten' logbroker_restart_pending '0 1x62'
quiet RestartPending 70 'the restart follows the reload' logbroker_restart_pending '0 1x30 0x40'
