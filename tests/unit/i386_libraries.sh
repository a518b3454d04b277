#!/bin/bash
# Unpacks Debian's i386 libraries into DIRECTORY. Private package lists leave the system's architectures as they are.
#
#   tests/unit/i386_libraries.sh DIRECTORY
set -eu
mkdir -p "$1/lists/partial"
cd "$1"
apt=(apt-get -qq -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD/lists" -o Dir::State::status=/dev/null
    -o APT::Architecture=i386 -o APT::Architectures=i386 -o Acquire::Languages=none)
"${apt[@]}" update
"${apt[@]}" download libevent-dev libinih-dev libhttp-parser-dev zlib1g-dev
for package in *.deb; do
	dpkg-deb -x "$package" .
done
# Without the links to the shared libraries, the linker takes the static ones.
rm -rf lists ./*.deb usr/lib/*/*.so
touch unpacked
