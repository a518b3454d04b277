#!/bin/bash
# Unpacks Debian's libraries for another processor into DIRECTORY: those of the broker, the tool and the gateway, and the
# named ones.
# Private package lists leave the system's architectures as they are.
#
#   tests/unit/cross_libraries.sh DIRECTORY ARCHITECTURE [PACKAGE...]
set -eu
mkdir -p "$1/lists/partial"
cd "$1"
apt=(apt-get -qq -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD/lists" -o Dir::State::status=/dev/null
    -o "APT::Architecture=$2" -o "APT::Architectures=$2" -o Acquire::Languages=none)
"${apt[@]}" update
"${apt[@]}" download libevent-dev libinih-dev libhttp-parser-dev zlib1g-dev libzstd-dev "${@:3}"
for package in *.deb; do
	dpkg-deb -x "$package" .
done
# Without the links to the shared libraries, the linker takes the static ones.
rm -rf lists ./*.deb usr/lib/*/*.so
touch unpacked
