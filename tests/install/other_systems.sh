#!/bin/bash
# What ./quickstart, ./runtests and configure say on systems other than Debian. PATH and uname are faked.
# shellcheck disable=SC2317 # check calls the functions
set -u
srcdir=$(realpath "${srcdir:-.}")
# shellcheck source=tests/kit/shell.sh
. "$srcdir/tests/kit/shell.sh"
mkdir "$scratch/bin"
cp -sn /usr/bin/* /bin/* "$scratch/bin" 2>/dev/null
rm -f "$scratch"/bin/{dpkg*,apt*,cc,gcc,gcc-16,clang,clang-22}
# These systems have one compiler: that of the build.
printf '#!/bin/sh\nPATH="%s" exec %s "$@"\n' "$PATH" "${CC:-cc}" >"$scratch/bin/gcc"
chmod +x "$scratch/bin/gcc"

# fake COMMAND SCRIPT
fake() {
	mkdir -p fakes
	printf '#!/bin/sh\n%s\n' "$2" >"fakes/$1"
	chmod +x "fakes/$1"
}

# Makes a source tree that has only the scripts and the real configure, which looks for the libraries in the directory pc.
make_tree() {
	mkdir -p tests pc
	cp "$srcdir"/{quickstart,runtests,COPYING} .
	cp -r "$srcdir"/tests/run tests
	chmod -R u+w .
	printf '#!/bin/sh\nPKG_CONFIG_LIBDIR="%s/pc" exec "%s/configure" "$@"\n' "$PWD" "$scratch/source" >configure
	chmod +x configure
	fake autoreconf :
	fake automake :
	fake libtoolize :
}

provide_libraries() {
	local name
	for name; do
		printf 'Name: %s\nDescription: fake\nVersion: 99\n' "$name" >"pc/$name.pc"
	done
}

# fails_with TEXT COMMAND...
fails_with() {
	local status=0
	env -i PATH="$PWD/fakes:${bin:-$scratch/bin}" CONFIG_SHELL=/bin/sh "${@:2}" >out.err 2>&1 || status=$?
	[ $status -ne 0 ]
	grep -qF -- "$1" out.err
}

# Only dirname and uname exist, and declare is disabled because it differs in bash 3.2.
another_kernel_gets_the_container() {
	make_tree
	fake uname 'echo Darwin'
	ln -s "$scratch/bin/dirname" fakes
	echo 'enable -n declare' >old_bash
	bin=$PWD/fakes fails_with 'only on Linux, not on Darwin' BASH_ENV=old_bash "./$1"
	grep -q etc/Containerfile out.err
	[ "$(wc -l <out.err)" -eq 2 ]
}

a_path_with_a_space_is_refused_at_once() {
	mkdir 'My Projects' && cd 'My Projects'
	make_tree
	fails_with "My Projects': libtool fails if the path has a space" "./$1"
	[ ! -e build ]
}

each_missing_tool_is_named() {
	local tool
	make_tree
	rm configure fakes/*
	ln -s "$scratch"/bin/{dirname,uname,realpath,xargs,echo,tr,sort} fakes
	bin=$PWD/fakes fails_with 'autoreconf is missing; install the package autoconf' "./$1"
	for tool in automake libtoolize make cc pkg-config; do
		grep -q "$tool is missing" out.err
	done
}

quickstart_names_a_missing_parser() {
	make_tree
	provide_libraries libevent_core libevent_extra inih
	fails_with 'RHEL: zlib-devel llhttp-devel' ac_cv_lib_http_parser_http_parser_set_max_header_size=no ./quickstart
	grep -q 'error: loggateway needs' out.err
}

quickstart_refuses_a_build_without_the_gateway() {
	make_tree
	mkdir build
	echo 'all:' >build/Makefile
	fails_with 'configured without loggateway' ./quickstart
}

# It fails later, because this build has no broker.
quickstart_names_a_missing_libzstd_and_goes_on() {
	make_tree
	install -D /dev/null build/loggateway
	printf 'with_zstd = no\nall:\n' >build/Makefile
	fails_with 'lacks only the continuous backup; install libzstd' ./quickstart
	grep -q '^== Starting' out.err
}

runtests_fails_without_libzstd() {
	make_tree
	provide_libraries libevent_core libevent_extra inih check
	fails_with 'RHEL: libzstd-devel' ./runtests
}

runtests_fails_without_check() {
	make_tree
	provide_libraries libevent_core libevent_extra inih
	fails_with 'RHEL: check-devel' ./runtests
	[ "$(tail -n 1 out.err)" = '0 passed, 1 failed, 0 skipped' ]
}

# a_user_is_asked_for PARSER INSTALLED KNOWN SCRIPT: dpkg has one package besides its own, and apt knows one.
a_user_is_asked_for() {
	make_tree
	fake id 'echo 1000'
	fake dpkg-query "for name; do case \$name in dpkg | $2) echo installed ;; esac; done"
	fake apt-cache "[ \$2 = $3 ] && echo Filename:"
	fails_with 'install them as root' "./$4"
	[ "$(grep -o '[^ ]*http[^ ]*' out.err || echo neither)" = "$1" ]
}

# A container has no package lists before the first update.
root_chooses_the_parser_after_an_update() {
	make_tree
	fake id 'echo 0'
	fake dpkg-query "[ \$2 = dpkg ]"
	fake apt-cache '[ -e updated ] && echo Filename:'
	fake apt-get "[ \$1 = update ] && touch updated"
	fails_with 'apt-get could not install' ./quickstart
	grep -q 'could not install.* libllhttp-dev' out.err
}

# fake_compilers NAME:VERSION...: replaces the build's compiler.
fake_compilers() {
	local compiler
	for compiler in gcc:12 "$@"; do
		fake "${compiler%:*}" "echo ${compiler#*:}"
	done
}

# the_compiler_is CHOSEN SCRIPT NAME:VERSION...
the_compiler_is() {
	make_tree
	fake_compilers "${@:3}"
	fake cc :
	# shellcheck disable=SC2016 # that script expands it
	printf '#!/bin/sh\necho "error: $CC."\nexit 1\n' >configure
	fails_with "error: $1." "./$2"
}

# debian_needs_clang YES_OR_NO SCRIPT NAME:VERSION...
debian_needs_clang() {
	make_tree
	fake_compilers "${@:3}"
	fake id 'echo 1000'
	fake dpkg-query "[ \$2 = dpkg ]"
	fails_with 'install them as root' "./$2"
	[ "$(grep -qw clang-22 out.err && echo yes || echo no)" = "$1" ]
}

# configure_gets OPTIONS COMMAND...
configure_gets() {
	make_tree
	printf '#!/bin/sh\necho "error: $*"\nexit 1\n' >configure
	fails_with "error: -q --with-check --with-gateway --with-zstd $1" "${@:2}"
}

other_systems_skip_the_parts_of_debian_12() {
	make_tree
	sed -i 's|/etc/os-release|/dev/null|' runtests
	fails_with 'need Debian 12: clients lint' CI=true ./runtests clients gcc lint
	[ ! -e build ]
	echo 'exit 1' >configure
	fails_with '0 passed, 1 failed, 2 skipped' ./runtests clients gcc lint
	[ "$(head -n 1 out.err)" = 'skipped, because they need the packages of Debian 12: clients lint' ]
}

configure_refuses_another_kernel() {
	fails_with 'only on Linux, not on darwin' "$scratch/source/configure" --build=x86_64-apple-darwin
	grep -q etc/Containerfile out.err
}

# configure_refuses_an_older_compiler GCC CLANG: the major versions that the compiler claims.
# The system's headers may then not compile, so configure must not try to run a program.
configure_refuses_an_older_compiler() {
	fails_with 'logbroker needs GCC 16 or clang 22, but gcc is version' "$scratch/source/configure" cross_compiling=yes \
	    CPPFLAGS="-w -U__GNUC__ -D__GNUC__=$1 -U__clang_major__ -D__clang_major__=$2"
	[ "$(grep -c error: out.err)" -eq 1 ]
	grep -q 'package clang-22' out.err
}

configure_refuses_an_older_glibc() {
	printf '#include_next <limits.h>\n#undef __GLIBC_MINOR__\n#define __GLIBC_MINOR__ 33\n' >limits.h
	fails_with 'needs glibc 2.34' "$scratch/source/configure" CPPFLAGS=-I.
}

configure_refuses_another_c_library() {
	printf '#include_next <limits.h>\n#undef __GLIBC__\n' >limits.h
	fails_with 'musl (Alpine) does not work' "$scratch/source/configure" CPPFLAGS=-I.
}

# configure refuses a source directory that is configured itself.
mkdir "$scratch/source"
ln -s "$srcdir"/{configure,build-aux,common} "$scratch/source"

echo "Running suite(s): other systems"
for script in quickstart runtests; do
	check another_kernel_gets_the_container $script
	check a_path_with_a_space_is_refused_at_once $script
	check each_missing_tool_is_named $script
	check a_user_is_asked_for libllhttp-dev none libllhttp-dev $script
	check a_user_is_asked_for libhttp-parser-dev none libhttp-parser-dev $script
	check a_user_is_asked_for neither libhttp-parser-dev libllhttp-dev $script
	check a_user_is_asked_for neither libllhttp-dev libllhttp-dev $script
	check the_compiler_is gcc $script gcc:16.2.0 clang-22:22.1.0
	check the_compiler_is gcc-16 $script gcc-16:16
	check the_compiler_is clang-22 $script clang-22:22.1.0
	check the_compiler_is clang $script clang:23.0.0
	check the_compiler_is cc $script clang:21.1.0
	check debian_needs_clang yes $script gcc:15
	check debian_needs_clang no $script gcc:16
done
check root_chooses_the_parser_after_an_update
check configure_gets CC= ./runtests
check configure_gets '--enable-werror CC=' ./runtests gcc
check configure_gets '--enable-werror --with-kafka CC=' CI=true ./runtests
check other_systems_skip_the_parts_of_debian_12
check quickstart_names_a_missing_parser
check quickstart_refuses_a_build_without_the_gateway
check quickstart_names_a_missing_libzstd_and_goes_on
check runtests_fails_without_libzstd
check runtests_fails_without_check
check configure_refuses_another_kernel
check configure_refuses_an_older_compiler 15 0
check configure_refuses_an_older_compiler 4 21
check configure_refuses_an_older_glibc
check configure_refuses_another_c_library
finish
