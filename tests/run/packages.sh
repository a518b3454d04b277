# Sourced by ./runtests and ./quickstart: checks that this system can build logbroker. macOS reads it with bash 3.2.

need_linux() {
	[ "$(uname -s)" = Linux ] && return 0
	echo "logbroker runs only on Linux, not on $(uname -s). Build and run the container of etc/Containerfile instead;" >&2
	echo "'man man/logbroker-containers.7' has the commands." >&2
	return 1
}

# Automake and libtool fail on such a path, libtool only at the end of the build.
need_plain_path() {
	case $PWD in
	*[[:space:]\\\"\#\$\&\'\`\(\)\;\<\>\|,:]*)
		echo "cannot build in '$PWD': libtool fails if the path has a space or one of [\\\"#\$&'\`();<>|,:]; move this folder" >&2
		return 1 ;;
	esac
}

# need_tools COMMAND...: names each missing one, with its package.
need_tools() {
	tools_status=0
	for tool in "$@"; do
		command -v "$tool" >/dev/null && continue
		case $tool in
		autoreconf) package='the package autoconf' ;;
		libtoolize) package='the package libtool' ;;
		pkg-config) package='the package pkg-config or pkgconf' ;;
		cc) package='GCC 16 or clang 22' ;;
		cmp) package='the package diffutils' ;;
		*) package="the package $tool" ;;
		esac
		echo "$tool is missing; install $package" >&2
		tools_status=1
	done
	return $tools_status
}

# Exports CC, unless the user has set it, and sets compiler_package to what Debian must install for it.
# Debian 12 and 13 have an older gcc, but offer clang-22. On other systems, configure names the needed versions.
choose_compiler() {
	compiler_package=
	[ -z "${CC:-}" ] || return 0
	for compiler in gcc:16 gcc-16:16 clang-22:22 clang:22; do
		export CC=${compiler%:*}
		version=$($CC -dumpversion 2>/dev/null) && [ "${version%%.*}" -ge "${compiler#*:}" ] && return 0
	done
	if uses_dpkg; then CC=clang-22 compiler_package=clang-22; else CC=cc; fi
}

# Other systems may have dpkg as a mere tool, with an empty database.
uses_dpkg() {
	dpkg-query -W dpkg >/dev/null 2>&1
}

# list_missing PACKAGE...: prints those to install. Either of A|B will do; if both are missing, it prints A if apt knows it.
list_missing() {
	for package in "$@"; do
		first=${package%|*} second=${package#*|}
		dpkg-query -W -f '${db:Status-Status}\n' "$first" "$second" 2>/dev/null | grep -qx installed && continue
		[ "$first" = "$second" ] || apt-cache show "$first" 2>/dev/null | grep -q '^Filename:' || first=$second
		printf ' %s' "$first"
	done
}

# need_packages PACKAGE...: as root it installs the missing Debian packages; otherwise it prints the command and fails.
# On a system without dpkg it does nothing, and configure names the missing libraries.
need_packages() {
	uses_dpkg || return 0
	missing=$(list_missing "$@")
	[ -z "$missing" ] && return 0
	if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then
		echo "missing Debian packages; install them as root with: apt-get install$missing" >&2
		return 1
	fi
	log=$(mktemp)
	# The choice between two packages needs apt's lists, and a container has none. If the update fails, old lists may do.
	apt-get update >"$log" 2>&1 </dev/null || :
	missing=$(list_missing "$@")
	echo "installing$missing" >&2
	if ! DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends $missing >>"$log" 2>&1 </dev/null; then
		tail -n 20 "$log" >&2
		rm -f "$log"
		echo "apt-get could not install$missing" >&2
		return 1
	fi
	rm -f "$log"
}
