#!/bin/bash
# Unpacks Debian's rsyslog into the current directory. The package lacks the module omhttp, so this builds it from Debian's source.
set -eu
mkdir -p lists/partial sources
# shellcheck disable=SC2016 # apt expands it
apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) main' 'Origin: Debian' 'Label: Debian' | sort -u >sources/debian.list
apt=(apt-get -qq -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD" -o Dir::Etc::SourceList=/dev/null
    -o "Dir::Etc::SourceParts=$PWD/sources")
apt-get -qq download rsyslog libestr{0,-dev} libfastjson{4,-dev} libcurl4-openssl-dev
"${apt[@]}" update
"${apt[@]}" source --download-only rsyslog
for package in *.deb; do
	dpkg-deb -x "$package" .
done
tar xf rsyslog_*.orig.tar.gz
usr=$PWD/usr
machine=$(gcc -print-multiarch)
cd rsyslog-*/
CONFIG_SHELL=/bin/sh ./configure -q --disable-{uuid,libgcrypt,fmhttp,libsystemd,dependency-tracking} CFLAGS=-O0 \
    {LIBESTR,LIBFASTJSON}_{CFLAGS,LIBS}=-g
gcc -std=gnu17 -shared -fPIC -fpermissive -w -DHAVE_CONFIG_H -I. -Iruntime -Igrammar -I"$usr/include"{,/libfastjson,"/$machine"} \
    -o "$usr/lib/$machine/rsyslog/omhttp.so" contrib/omhttp/omhttp.c -l:libcurl.so.4 -lz
