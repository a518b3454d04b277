#!/bin/bash
# The cases of run.sh, which starts this script in an empty directory and in namespaces without a network.
# Each case is a function that runs with "set -e" in a project folder of its own, and fails if a command fails.
#
#   cases.sh BUILD PATTERN
#
# shellcheck disable=SC2317 # the functions are called by name
set -u
build=$1 pattern=$2 scratch=$PWD
here=$(realpath "$(dirname "$0")")
top=${here%/tests/*}
tools=$scratch/tools
shared=/usr/share/logbroker
system_python=$(python3 -c 'import sys; print(sys.executable)')
declare -A cases_of=(
	[python]='git wheel folder package types older own'
	[node]='git commonjs bundle folder package types runtime older own'
	[go]='git upgrade workspace folder package older own'
	[bun]=runtime
	[deno]=runtime
)

# The ordinary user may have no access to the build, so the tools get a second place.
mount_folders() {
	mkdir "$tools" && mount --bind "${build%/*}/installs" "$tools" && install -d -o nobody "$tools/user-cache" &&
	    mount -t overlay -o "ro,lowerdir=$scratch/package/usr/share:/usr/share" none /usr/share
}

# start_broker PORT GATEWAY_PORT TOPIC...: its data is in this directory.
start_broker() {
	printf '%s\n' '[broker]' "data_dir = $PWD/data" "listen = 127.0.0.1:$1" 'control = off' 'http = off' 'workers = 1' \
	    '[gateway]' "listen = 127.0.0.1:$2" '[topics]' >broker.ini
	printf '%s = 2\n' "${@:3}" >>broker.ini
	rm -f broker.err
	"$build/logsupervisor" -f broker.ini 2>broker.err &
	broker=$!
	until grep -qs '^gateway: ' broker.err; do
		kill -0 $broker || { cat broker.err; return 1; }
		sleep 0.1
	done
}

as_user() {
	chown -R nobody .
	setpriv --reuid nobody --regid nogroup --clear-groups env GOCACHE="$tools/user-cache" "$@"
}

# print_block LANGUAGE MARK: the README's first block of code that has this mark.
print_block() {
	sed -n "/^\`\`\`$2\$/,\${/^\`\`\`\$/q; /^\`\`\`/!p}" "$shared/$1/README.md" | grep .
}

# print_commands LANGUAGE: the README's indented commands.
print_commands() {
	sed -n '/^```/q; s/^    //p' "$shared/$1/README.md" | grep .
}

# run_python CODE [ARGUMENT...]: it may import the modules that test the examples.
run_python() {
	PYTHONPATH=$top/tests:$top/tests/manual/examples "$system_python" -B -c "$@"
}

# print_display PAGE TEXT: the page's example that contains the text.
print_display() {
	run_python 'import sys; from kit import manual; print(manual.Display(*sys.argv[1:]).text(), end="")' "$@"
}

# Lets a README's pipeline use the broker and the topics of the tutorial's.
use_orders() {
	sed 's,localhost:9094,127.0.0.1:9194,; s,topics/events,topics/orders,; s,topics/copies,topics/invoices,'
}

# add_orders FIRST LAST: waits until each order up to LAST has its copy. A restart may repeat a copy.
add_orders() {
	local deadline=$((SECONDS + 120))
	seq -f '{"id":%g,"customer":7}' "$1" "$2" | "$build/logbroker" -b 127.0.0.1:9192 produce orders
	until "$build/logbroker" -b 127.0.0.1:9192 consume invoices | grep -oP '"id": ?\K\d+' | sort -nu | cmp -s - <(seq "$2"); do
		kill -0 "$pipeline"
		[ $SECONDS -lt $deadline ]
		sleep 0.2
	done
}

# check_pipeline COMMAND...: one process copies the orders before and after a restart of the broker.
check_pipeline() (
	start_broker 9192 9194 orders invoices failed
	"$@" &
	pipeline=$!
	trap 'kill $pipeline $broker; wait' EXIT
	add_orders 1 5000
	kill "$broker"
	wait "$broker"
	start_broker 9192 9194 orders invoices failed
	add_orders 5001 10000
)

# check_test COMMAND...: the manual's test passes. Its broker has run, and has removed its data.
check_test() {
	mkdir sbin tmp
	cat >sbin/logsupervisor <<-END
	#!/bin/sh
	touch "$PWD/started"
	TMPDIR="$PWD/tmp" exec "$build/logsupervisor" "\$@"
	END
	chmod +x sbin/logsupervisor
	PATH=$PWD/sbin:$PATH timeout 300 "$@"
	rm started
	rmdir tmp
}

list_records() {
	"$build/logbroker" -b 127.0.0.1:9092 consume events
}

# check_program COMMAND...: a README's program appends one record, prints its place, and prints each record. It warns only of
# its first start.
check_program() {
	local before after output
	rm -rf printer
	before=$(list_records | wc -l)
	output=$("$@" 2>&1) || { echo "$output"; return 1; }
	echo "$output"
	output=$(grep -v ': first start, because ' <<<"$output")
	after=$(list_records | wc -l)
	[ "$after" -eq $((before + 1)) ]
	[[ $output == stored\ *offset\ [0-9]* ]]
	[ "$(wc -l <<<"$output")" -eq $((after + 1)) ]
	[ "$(grep -cFf <(list_records) <<<"$output")" -eq "$after" ]
}

# check_rejected FILE COMMAND...: the type checker reports exactly the lines of the file that end with "wrong".
check_rejected() {
	"${@:2}" "$1" | tee findings
	diff <(grep -n 'wrong$' "$1" | cut -d: -f1) <(sed -nE "s/^$1[:(]([0-9]+).*error.*/\1/p" findings | uniq)
}

# check_refusal TEXT COMMAND...: the command fails, and the text is in its only error.
check_refusal() {
	local output
	output=$("${@:2}" 2>&1) && return 1
	echo "$output"
	[[ $(grep -E '^[A-Za-z]*(Error|ERROR):|^go: |\.go:[0-9]' <<<"$output" | tee errors) == *"$1"* ]]
	[ "$(wc -l <errors)" -eq 1 ]
}

# make_repository LANGUAGE
make_repository() {
	mkdir -p repository/client
	cp -r "$top/client/$1" repository/client
	git -C repository init -q
	git -C repository add .
	git -C repository -c user.name=test -c user.email=test@localhost commit -qm test
}

# Replaces a README's git URL and commit.
use_repository() {
	sed "s|https://[^@#]*|file://localhost$PWD/repository|; s/COMMIT/$(git -C repository rev-parse HEAD)/"
}

install_with_pip() {
	python3 -m venv .venv
	.venv/bin/pip install "$@"
	print_block python python >program.py
}

check_python() {
	check_program .venv/bin/python -W error program.py
	print_display logbroker-tutorial.7 'def send_invoice' >pipeline.py
	check_pipeline .venv/bin/python -W error pipeline.py
	print_display logbroker-libraries.3 'def test_append' >test_shop.py
	check_test .venv/bin/python -W error -c 'import test_shop; test_shop.test_append()'
}

python_git() {
	make_repository python
	grep -o 'logbroker @ git+[^ `]*' "$shared/python/README.md" | use_repository >requirements.txt
	install_with_pip -r requirements.txt
	check_python
}

python_wheel() {
	python3 -m pip wheel "$shared/python"
	install_with_pip logbroker-*-py3-none-any.whl
	check_program .venv/bin/python -W error program.py
}

python_folder() {
	as_user sh -ec "$(print_commands python | grep -v '^logbroker @')"
	print_block python python >program.py
	check_program as_user .venv/bin/python -W error program.py
}

python_package() {
	install_with_pip "$shared/python"
	check_python
}

python_types() {
	local mypy=(env PYTHONPATH="$tools/mypy" "$system_python" -m mypy --strict --python-executable .venv/bin/python)
	install_with_pip "$shared/python"
	cp "$here/typed.py" .
	grep -v 'wrong$' typed.py >right.py
	"${mypy[@]}" program.py right.py
	check_rejected typed.py "${mypy[@]}"
}

python_older() {
	local python=$tools/python-older/bin/python
	print_block python python >program.py
	check_refusal 'logbroker needs Python 3.15 or later' env PYTHONPATH="$shared/python" "$python" program.py
	python3 -m pip wheel "$shared/python"
	check_refusal "not in '>=3.15'" "$python" -m pip install --target site logbroker-*.whl
}

python_own() {
	"$top/tests/libraries/python/run.sh" "$build"
}

install_tarball() {
	echo '{}' >package.json
	npm pack "$shared/node"
	npm install ./logbroker-*.tgz
	print_block node js >events.mjs
}

check_node() {
	check_program node events.mjs
	print_display client/node/README.md copies | use_orders >pipeline.mjs
	check_pipeline node pipeline.mjs
	print_display logbroker-libraries.3 startBroker >shop.test.mjs
	check_test node --test shop.test.mjs
}

node_git() {
	make_repository node
	echo '{}' >package.json
	npm_config_offline=false npm install "$(grep -o "git+https[^']*" "$shared/node/README.md" | use_repository)"
	rm -rf repository
	print_block node js >events.mjs
	check_node
}

# CommonJS has no await at the top level, so the program becomes a function.
write_commonjs() {
	sed -E '1s/^import (.*) from (.*);$/const \1 = require(\2); (async () => {/; $a})();' events.mjs >events.cjs
}

node_commonjs() {
	install_tarball
	write_commonjs
	check_program node events.cjs
}

node_bundle() {
	local esbuild=("$tools/npm/node_modules/.bin/esbuild" --bundle --platform=node --log-level=warning)
	install_tarball
	write_commonjs
	"${esbuild[@]}" --format=esm --minify --outfile=bundle.mjs events.mjs
	"${esbuild[@]}" --format=cjs --outfile=bundle.cjs events.cjs
	rm -r node_modules
	check_program node bundle.mjs
	check_program node bundle.cjs
}

node_folder() {
	echo '{}' >package.json
	as_user sh -ec "$(print_commands node)"
	as_user npm ci
	cmp "$top/COPYING" node_modules/logbroker/COPYING
	print_block node js >events.mjs
	check_program as_user node events.mjs
}

node_package() {
	install_tarball
	check_node
}

node_types() {
	local modules=$tools/npm/node_modules
	local tsc=("$modules/.bin/tsc" --strict --noEmit --target es2025 --types node --typeRoots "$modules/@types")
	install_tarball
	cp "$here/typed.mts" .
	grep -v 'wrong$' typed.mts | tee right.cts >right.mts
	"${tsc[@]}" --module nodenext --allowJs --checkJs events.mjs right.mts right.cts
	"${tsc[@]}" --module esnext --moduleResolution bundler right.mts
	check_rejected typed.mts "${tsc[@]}" --module nodenext
}

# check_runtime COMMAND...
check_runtime() {
	local output
	install_tarball
	check_program "$@" events.mjs
	cp "$here/runtime.mjs" .
	output=$(timeout 300 "$@" runtime.mjs)
	[ "$output" = 'done' ]
}

node_runtime() {
	check_runtime node
}

bun_runtime() {
	DO_NOT_TRACK=1 check_runtime bun
}

deno_runtime() {
	DENO_NO_UPDATE_CHECK=1 NO_COLOR=1 check_runtime deno run --allow-all
}

node_older() {
	install_tarball
	write_commonjs
	check_refusal 'logbroker needs Node.js 26 or later' "$tools/node-older/bin/node" events.mjs
	check_refusal 'logbroker needs Node.js 26 or later' "$tools/node-older/bin/node" events.cjs
}

node_own() {
	"$top/tests/libraries/node/run.sh" "$build"
}

# install_go_files NAME: makes the module example.com/NAME in this directory.
install_go_files() {
	go mod init "example.com/$1"
	sh -ec "$(print_block go sh)"
	print_block go go | sed "s,example.com/shop,example.com/$1," >main.go
}

go_upgrade() {
	install_go_files shop
	echo 'old code' >internal/logbroker/topic.go
	as_user sh -ec "$(print_block go sh)"
	go mod verify
	go vet
	check_program as_user go run .
}

go_workspace() {
	mkdir shop mail
	(cd shop && install_go_files shop)
	(cd mail && install_go_files mail)
	go work init shop mail
	check_program go run ./shop
	check_program go run ./mail
}

# install_go_module FOLDER: client/go/README.md offers this way too.
install_go_module() {
	go mod init project
	go mod edit -require logbroker@v0.0.0 -replace "logbroker=./$1"
	print_block go go | sed s,example.com/shop/internal/,, >main.go
}

go_folder() {
	cp -r "$shared/go" logbroker
	install_go_module logbroker
	check_program go run .
}

# check_go PREFIX: the program imports the library as PREFIXlogbroker.
check_go() {
	local imports="s,example.com/shop/internal/,$1,"
	check_program go run .
	mkdir copier
	print_display client/go/README.md copies | sed "$imports" >copier/copy.go
	run_python 'import rows_tutorial; print(rows_tutorial.COPIER_IN_GO)' | sed "$imports" | use_orders >copier/main.go
	go build -o pipeline ./copier
	rm -r copier
	check_pipeline ./pipeline
	print_display logbroker-libraries.3 StartTestBroker | sed "$imports" >main_test.go
	check_test go test
}

go_git() {
	make_repository go
	git clone -q "file://$PWD/repository" clone
	install_go_module clone/client/go
	check_go ''
}

go_package() {
	install_go_files shop
	check_go example.com/shop/internal/
}

go_older() {
	PATH=$tools/go-older/bin:$PATH
	mkdir shop project
	cd shop
	install_go_files shop
	check_refusal 'logbroker needs Go 1.27 or later' go run .
	cd ../project
	cp -r "$shared/go" logbroker
	install_go_module logbroker
	check_refusal 'requires go >= 1.27' go run .
}

go_own() {
	CGO_ENABLED=1 "$top/tests/libraries/go/run.sh" "$build"
}

# run_case LANGUAGE CASE
run_case() (
	exec {BASH_XTRACEFD}>&2	# keeps the trace out of the output that a case captures
	set -ex
	mkdir "$1-$2"
	cd "$1-$2"
	[ -d "$tools/$1/bin" ]
	export PATH=$tools/$1/bin:$PATH HOME=$PWD
	"$1_$2"
)

unset GOROOT GOPATH GOFLAGS GOMODCACHE NODE_PATH PYTHONPATH XDG_CACHE_HOME
export PIP_NO_INDEX=1 PIP_FIND_LINKS=$tools/wheels PIP_DISABLE_PIP_VERSION_CHECK=1
export npm_config_offline=true npm_config_audit=false npm_config_update_notifier=false
export GOCACHE=$tools/cache GOPROXY=off GOTOOLCHAIN=local CC=gcc
mount_folders && ip link set lo up && start_broker 9092 9094 events || exit 1
checks=0 failures=0
for language in python node go bun deno; do
	for case in ${cases_of[$language]}; do
		name=$language:$case began=$SECONDS
		# shellcheck disable=SC2053 # it is a pattern
		[[ $name == $pattern ]] || continue
		checks=$((checks + 1))
		# In a condition, the shell would ignore the case's "set -e".
		run_case $language "$case" >case.log 2>&1 </dev/null
		status=$?
		echo "$name took $((SECONDS - began)) s"
		[ $status -ne 0 ] || continue
		failures=$((failures + 1))
		{ grep -a '^FAIL' case.log; tail -n 30 case.log; } | sed 's/Checks:/checks:/'
		echo "tests/libraries/installs/cases.sh:1:F:installs:$name:0: see above"
	done
done
[ $checks -gt 0 ] || { echo "error: no case matches '$pattern'" >&2; exit 1; }
echo "$((100 - 100 * failures / checks))%: Checks: $checks, Failures: $failures, Errors: 0"
[ $failures -eq 0 ]
