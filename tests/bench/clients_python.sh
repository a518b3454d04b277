# shellcheck shell=bash
# The Python library beside redis-py with hiredis. goals.sh sources this file.
# shellcheck disable=SC2154,SC2317 # method.sh and broker.sh set the variables, and run_rows calls the functions

python_client=$(realpath "$(dirname "$0")/clients_python.py")
python_peer=${XDG_CACHE_HOME:-~/.cache}/logbroker/redis-py-8.2.1

run_python() {
	PYTHONPATH=$python_peer python3 "$python_client" "$1" "$ms" "$port"
}

install_python_peer() {
	need python3 redis-server
	[ -d "$python_peer" ] ||
	    python3 -m pip install -q --disable-pip-version-check --target "$python_peer" redis==8.2.1 hiredis==3.5.0
}

# compare_python TITLE PARTITIONS WORK PEER_WORK PEER_LABEL GOAL
compare_python() {
	install_python_peer
	alternate "redis: fresh_redis no run_python $4" "broker: with_gateway $2 run_python $3"
	title "$1"
	figure record_ns us 1e3
	show redis "$5"
	show broker "$3" redis "$6"
}

row_python() {
	compare_python 'one append of 100 B at a time' 1 append xadd 'redis-py, XADD' '<=1.0x'
	compare_python 'the same in asyncio' 1 async_append async_xadd 'redis.asyncio, XADD' '<=1.0x'
	compare_python 'records of 100 B with keys, to 16 partitions' 16 producer pipeline 'a pipeline of 1,000' '<=0.2x'
	compare_python 'reads 200,000 records of 100 B, 1,000 at a time' 1 follow xread XREAD '<=1.0x'
	compare_python 'the same, and saves each position' 1 follow_file xreadgroup 'XREADGROUP, XACK' '<=0.5x'
}
