#!/bin/sh
# Saves one generation of the consumers' positions and the records. Run it each night as root, and alert if it fails.
# "A NIGHTLY BACKUP" in logbroker-backup(7) has the setup and the restore.

# The consumers' directories in /var/lib, or nothing. Keep a single position file in a directory of its own.
consumers='mailer forward'
# This directory has the generations, and the latest copy in logbroker/. While its disk is not mounted, logbroker/ is missing,
# so the script fails instead of filling the root disk.
disk=/backup

export PATH="$PATH:/usr/sbin" LC_ALL=C

# Prints all generations except the newest $1, the oldest first.
list_all_but() {
    printf '%s\n' "$disk"/saved.[0-9]* | head -n "-$1"
}

# The positions come first, so that none is beyond the end of the backup.
save() {
    set -e
    rm -rf "$disk/new"
    mkdir "$disk/new"
    # tar exits with 1 if a file has changed meanwhile. -T allows an empty list.
    # shellcheck disable=SC2086 # $consumers is a list
    tar -chf "$disk/new/positions.tar" --warning=none -C /var/lib $consumers -T /dev/null || [ $? = 1 ]
    runuser -u logbroker -- logbroker backup "$disk/logbroker"
    cp -al "$disk/logbroker" "$disk/new"
    sync -f "$disk/new"
    mv -T "$disk/new" "$disk/saved.$(date -u +%FT%H%M%S.%3N)"
    list_all_but 30 | xargs -d '\n' rm -rf
}

# The lock keeps a second run from removing the files of this one.
exec 3>&1 9<"$disk"
flock 9 || exit
while :; do
    errors=$(save 2>&1 >&3)
    status=$?
    [ -z "$errors" ] || echo "$errors" >&2
    [ $status != 0 ] || exit 0
    echo "$errors" | grep -qE 'No space left|Wrote only' || exit $status
    # The disk is full: delete the oldest generation, but keep 3.
    oldest=$(list_all_but 3 | head -n 1)
    [ -n "$oldest" ] || exit $status
    rm -rf "$oldest" || exit $status
    echo "$disk is full: removed $oldest" >&2
done
