# shellcheck shell=bash
# Sourced by the pieces that run.sh starts. The clients are installed in $tools, and reach a supervised gateway at $gateway.
here=$(cd "$(dirname "$0")" && pwd)
top=${here%/tests/*}
tools=$top/build/clients
# shellcheck disable=SC2034 # for the pieces
unpacked=$tools/debian/usr
# shellcheck source=tests/kit/shell.sh
. "$top/tests/kit/shell.sh"
mkdir -p "$tools" || exit

# install_once NAME FILE: calls install_NAME in an empty $tools/NAME, unless that has succeeded since FILE last changed.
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

install_requirements() {
	python3 -m pip install -q --disable-pip-version-check --no-deps --no-compile --only-binary :all: --target . -r "$1"
}

install_python() {
	install_requirements "$here/requirements.txt"
}

install_fastapi() {
	install_requirements "$top/tests/libraries/sites/requirements.txt"
}

install_pandas() {
	install_requirements "$here/pandas.txt"
}

# Installing these packages would replace the system logger, rotate the system's logs and start a web server, so only unpack them.
# Private package lists replace missing or old ones.
install_debian() {
	local apt=(apt-get -qq -o "Dir::State::Lists=$scratch/lists" -o "Dir::Cache=$scratch") packages package
	mapfile -t packages < <(grep -v '^#' "$here/debian.list")
	mkdir -p "$scratch/lists/partial"
	apt-get -qq download "${packages[@]}" || { "${apt[@]}" update && "${apt[@]}" download "${packages[@]}"; } || return
	for package in *.deb; do
		dpkg-deb -x "$package" . || return
	done
	cp -a lib usr || return
	# syslog-ng's other modules need more libraries.
	mkdir usr/modules && mv usr/lib/syslog-ng/*/lib{affile,disk-buffer,http,syslogformat}.so usr/modules
}

# need_npm FILE...: Node.js looks for packages beside the file that imports them, so these files run as copies.
# Several pieces need the same file at once, so they take turns, and none overwrites a copy that may be in use.
need_npm() {
	install_once npm "$here/package-lock.json"
	env -C "$here" flock "$tools/npm.lock" cp -u "$@" "$tools/npm" || exit
}

need_browser() {
	CHROMIUM=$(command -v "${CHROMIUM:-chromium}") || { echo "error: no browser; install chromium or set CHROMIUM"; exit 1; }
	export CHROMIUM
	"$top/tests/blackbox/page/tools.sh" || exit
}

# Lets the gateway use a loopback address that no other test uses. Its port then stays free while the broker is down.
choose_own_address() {
	host=127.$((BASHPID / 65536 + 1)).$((BASHPID / 256 % 256)).$((BASHPID % 256))
	gateway=$host:0
}

# Starts a broker with a topic of each kind, each in $partitions (default: one). A later start keeps the gateway's port.
# $broker_keys go into [broker], $more_topics into [topics], $log_keys into [log], and the pages of $origin are allowed.
start_gateway() {
	cat >broker.ini <<-END
	[broker]
	listen = ${address:-127.0.0.1:0}
	http = off
	control = $PWD/control.sock
	data_dir = $PWD/data
	workers = ${worker_count:-1}
	${broker_keys:-}
	[topics]
	events = ${partitions:-1}
	json = ${partitions:-1}
	binary = ${partitions:-1}
	${more_topics:-}
	[log]
	${log_keys:-flush_interval = 1s}
	[topic json]
	content_type = application/json
	[topic binary]
	content_type = application/octet-stream
	[gateway]
	listen = ${gateway:-127.0.0.1:0}
	allow_origin = ${origin:-none}
	END
	: >broker.err
	logsupervisor -f broker.ini 2>>broker.err &
	broker=$!
	await grep -q '^ready:' broker.err
	gateway=$(sed -n 's/^gateway: address=\([^ ]*\).*/\1/p' broker.err)
	LOGBROKER_ADDR=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' broker.err)
	export LOGBROKER_ADDR no_proxy='*'
}

# slowly COMMAND...: pauses if the command fails, so that a long await does not keep a processor busy.
slowly() {
	"$@" || { sleep 0.3; return 1; }
}

has_lines() {
	[ "$(wc -l <"$2")" -ge "$1" ]
}

gateway_has_ended() {
	! pgrep -P "$broker" -x loggateway | grep -qx "$1"
}

kill_gateway() {
	local victim
	victim=$(pgrep -P "$broker" -x loggateway)
	kill -KILL "$victim"
	await gateway_has_ended "$victim"
}

# Starts Chromium and sets $origin. What its page logs goes to the file chromium.out.
start_browser() {
	node "$here/console.js" "${host:-127.0.0.1}" >chromium.out 2>chromium.err &
	browser=$!
	await slowly grep -qs . origin
	origin=$(<origin)
}

# Runs the JavaScript of standard input in the browser's page.
run_in_page() {
	cat >script.new
	mv script.new script.js
}

stop_browser() {
	kill "$browser"
	wait "$browser"
}

# print_example TEXT [PAGE]: prints the example of loggateway(8), or of PAGE, that contains TEXT, with this broker's ports.
print_example() {
	awk -v text="$1" '
		/^\.Ed/ && index(example, text) { printf "%s", example; found = 1; exit }
		{ example = /^\.Bd/ ? "" : example $0 "\n" }
		END { exit !found }' "$top/man/${2:-loggateway.8}" |
	    sed "s/localhost:9092/localhost:${LOGBROKER_ADDR##*:}/; s/localhost:9094/localhost:${gateway##*:}/; s/\\\\e/\\\\/g"
}

# print_settings FILE: prints that file of etc/examples without its opening comment, with this gateway's port.
print_settings() {
	sed "1,/^$/d; s/localhost:9094/localhost:${gateway##*:}/" "$top/etc/examples/$1"
}
