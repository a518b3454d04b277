# shellcheck shell=bash
# Sourced by the pieces that run.sh starts. The clients are installed in $tools, and reach a supervised gateway at $gateway.
here=$(cd "$(dirname "$0")" && pwd)
top=${here%/tests/clients}
tools=$top/build/clients
# shellcheck source=tests/kit/shell.sh
. "$top/tests/kit/shell.sh"
mkdir -p "$tools" || exit

# install_once NAME FILE: calls install_NAME in an empty $tools/NAME, unless that has succeeded with today's FILE.
install_once() {
	local directory=$tools/$1
	(
		flock 9
		! cmp -s "$2" "$directory/.installed" || exit 0
		rm -rf "$directory" && mkdir "$directory" && cd "$directory" && "install_$1" && cp "$2" .installed
	) 9>"$directory.lock" || { echo "error: cannot install the clients into $directory"; exit 1; }
}

install_npm() {
	cp "$here"/{.npmrc,package.json,package-lock.json} . &&
	    npm ci --ignore-scripts --no-audit --no-fund --prefer-offline --loglevel=error
}

install_python() {
	python3 -m pip install -q --disable-pip-version-check --no-deps --no-compile --only-binary :all: --target . \
	    -r "$here/requirements.txt"
}

# need_npm FILE...: Node.js looks for packages beside the file that imports them, so these files run as copies.
need_npm() {
	install_once npm "$here/package-lock.json"
	(cd "$here" && cp "$@" "$tools/npm") || exit
}

# Starts a broker with a topic of each kind, each in $partitions (default: one). A later start keeps the port.
start_gateway() {
	cat >broker.ini <<-END
	[broker]
	listen = 127.0.0.1:0
	http = off
	control = $PWD/control.sock
	data_dir = $PWD/data
	workers = 1
	[topics]
	events = ${partitions:-1}
	json = ${partitions:-1}
	binary = ${partitions:-1}
	[topic json]
	content_type = application/json
	[topic binary]
	content_type = application/octet-stream
	[gateway]
	listen = ${gateway:-127.0.0.1:0}
	END
	: >broker.err
	logsupervisor -f broker.ini 2>>broker.err &
	broker=$!
	await grep -q '^ready:' broker.err
	gateway=$(sed -n 's/^gateway: address=\([^ ]*\).*/\1/p' broker.err)
	LOGBROKER_ADDR=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' broker.err)
	export LOGBROKER_ADDR no_proxy='*'
}

# slowly COMMAND...: a condition for a wait of seconds, in which await would use a processor.
slowly() {
	"$@" || { sleep 0.3; return 1; }
}

allow_origin() {
	echo "allow_origin = $1" >>broker.ini
	logbroker reload >/dev/null
}

# print_example TEXT [PAGE]: the example of loggateway(8), or of PAGE, that contains TEXT, with this broker's ports.
print_example() {
	awk -v text="$1" '
		/^\.Ed/ && index(example, text) { printf "%s", example; found = 1; exit }
		{ example = /^\.Bd/ ? "" : example $0 "\n" }
		END { exit !found }' "$top/man/${2:-loggateway.8}" |
	    sed "s/localhost:9092/localhost:${LOGBROKER_ADDR##*:}/; s/localhost:9094/localhost:${gateway##*:}/; s/\\\\e/\\\\/g"
}
