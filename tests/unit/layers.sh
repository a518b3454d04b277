#!/bin/bash
# Checks the rules of the tree that HACKING describes. Runs in the build directory.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)
read -ra nm <<<"${NM:-nm}"	# libtool adds an option for another format

# What each folder may include besides itself and the top of common/, as a regular expression.
declare -A may_include=(
	[common]='$'
	[common/config]='ini.h'
	[common/service]='event2/(event|listener).h|common/config/(settings|gateway_rules).h'
	[supervisor]='supervisor/|common/|event2/'
	[supervisor/workers]='common/config/settings.h|common/service/(backoff|heartbeat|reserve|spawn).h|event2/'
	[supervisor/clients]='supervisor/workers/|common/config/settings.h|common/service/(endpoint|peers).h|event2/'
	[supervisor/status]='supervisor/(workers|clients)/|common/|event2/'
	[supervisor/control]='supervisor/(workers|status)/|common/|event2/'
	[worker]='worker/|event2/'
	[worker/storage]='$'
	[worker/recovery]='worker/storage/'
	[worker/search]='worker/storage/'
	[worker/requests]='worker/(storage|recovery|search)/'
	[worker/loop]='worker/(requests/|storage/slice.h)|event2/'
	[client/lib]='logbroker|event2/'
	[client/lib/connection]='client/lib/[a-z-]*[.]h'
	[client/lib/producer]='client/lib/([a-z]*|connection/(address|connection|watch))[.]h'
	[client/lib/subscription]='client/lib/([a-z-]*|connection/(address|connection|watch))[.]h'
	[client/shared]='logbroker.h'
	[client/tool]='client/(shared|tool/cli)/|logbroker.h'
	[client/tool/cli]='client/shared/|logbroker.h'
	[client/tool/produce]='client/(shared|tool/cli)/|logbroker.h|client/lib/logbroker-private.h'
	[client/tool/consume]='client/(shared|tool/(cli|positions|consume/delivery))/|logbroker.h|client/lib/logbroker-private.h'
	[client/tool/consume/delivery]='client/(shared|tool/(cli|positions))/|logbroker.h|client/lib/logbroker-private.h'
	[client/tool/positions]='client/(shared|tool/cli)/|logbroker.h'
	[client/tool/positions/seek]='client/(shared|tool/(cli|positions))/'
	[client/tool/operate]='client/(shared|tool/(cli|positions))/|logbroker.h|client/lib/logbroker-private.h'
	[client/tool/offline]='worker/(storage|recovery)/|client/(shared|tool/cli)/'
	[client/tool/backup]='worker/(storage|recovery)/|client/(shared|tool/cli)/'
	[client/tool/continuous]='worker/storage/|client/(shared|tool/(cli|backup|continuous/format))/'
	[client/tool/continuous/format]='worker/storage/|client/(shared|tool/backup)/'
	[client/tool/continuous/write]='worker/(storage|recovery)/|client/(shared|tool/(cli|backup))/|'\
'client/tool/continuous/(format/|[a-z]*[.]h)|common/config/parser.h'
	[client/tool/continuous/restore]='worker/(storage|recovery)/|client/(shared|tool/(cli|backup|positions/seek))/|'\
'client/tool/continuous/(format/|[a-z]*[.]h)'
	[client/tool/bench]='client/(shared|tool/cli)/|logbroker.h'
	[client/shipper]='logbroker.h|client/lib/logbroker-private.h'
	[client/gateway]='client/shared/|logbroker|common/|event2/'
	[client/kafka]='librdkafka/'
	[client/kafka/mirror]='client/kafka/[a-z]*[.]h|librdkafka/|logbroker.h'
	[client/kafka/serve]='client/kafka/[a-z]*[.]h|librdkafka/|common/|'\
'worker/(recovery/stop_marker|storage/(file|segment)).h|event2/'
	[client/examples]='logbroker|event2/'
)

# Prints its input, and fails if there is any.
expect_nothing() {
	awk '{ print } END { exit NR > 0 }'
}

folder_keeps_its_rules() {
	cd "$top"
	awk -F '["<>]' -v allowed="^(common/[^/]*$|$1/[^/]*$|${may_include[$1]})" \
	    '/^#include ("|<(event2|ini\.h|logbroker|librdkafka))/ && $2 !~ allowed { print FILENAME " may not include " $2 }' \
	    "$1"/*.[ch] | expect_nothing
	[ "$(find "$1" -maxdepth 1 -name '*.c' | wc -l)" -le 30 ]
}

# modules_form_no_circle FOLDER...: tsort names the objects that use each other's symbols.
modules_form_no_circle() {
	local source
	cd "$build"
	for source in $(cd "$top" && find "$@" -name '*.c'); do
		source=${source%.c}
		find "${source%/*}" -maxdepth 1 \( -name "${source##*/}.o" -o -name "*-${source##*/}.o" \)
	done | xargs "${nm[0]}" -APg |
	    awk '$3 == "U" { used[$1 " " $2] } $3 ~ /[TDBR]/ { home[$2] = $1 }
		END { for (use in used) { split(use, part); if (part[2] in home) print part[1], home[part[2]] } }' |
	    tsort >/dev/null
}

# Prints the objects and archives of this tree that a program links.
list_linked() {
	local name=${1//-/_}
	MAKEFLAGS='' "${MAKE:-make}" -s --no-print-directory \
	    --eval "linked: ; @printf '%s\\n' \$(${name}_OBJECTS) \$(${name}_LDADD)" linked |
	    sed -n 's|^\(.*\)\.la$|.libs/\1.a|; /^[^-/].*\.[ao]$/p' | sort -u
}

# The linker takes the first of two definitions in archives, and reports nothing.
program_defines_each_symbol_once() {
	cd "$build"
	list_linked "$1" | xargs "${nm[0]}" -APg |
	    awk '$3 ~ /[TDBR]/ { if ($2 in home) print $2 " is in " home[$2] " and " $1; home[$2] = $1 }
		END { if (!("main" in home)) print "no main" }' | expect_nothing
}

program_links_nothing_of_the_supervisor() {
	cd "$build"
	list_linked "$1" | sed -n '/supervisor/p' | expect_nothing
}

programs='logworker logbroker logbroker-journal'
[ "${WITH_GATEWAY:-yes}" = no ] || programs+=' loggateway'
[ "${WITH_KAFKA:-yes}" = no ] || programs+=' logbroker-kafka'
check program_defines_each_symbol_once logsupervisor
for program in $programs; do
	check program_defines_each_symbol_once "$program"
	check program_links_nothing_of_the_supervisor "$program"
done
for folder in $(cd "$top" && find common supervisor worker client -name '*.c' -printf '%h\n' | sort -u); do
	check folder_keeps_its_rules "$folder"
done
for program in supervisor worker client; do
	check modules_form_no_circle common $program
done
finish
