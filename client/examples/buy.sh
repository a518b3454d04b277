#!/bin/sh
# Sells one item with a conditional append; see logbroker(1). Needs jq. Exits with 0 if the item is yours.
#
# The last record of the topic "stock" holds the number of items left. Write the first one with:
#     echo 10 | logbroker produce --expect 0 stock/0
#
# An append without an answer may still arrive. So the script repeats it until a record is readable at its offset, and
# recognizes its own record by the ID.
id=$(cat /proc/sys/kernel/random/uuid)
while last=$(logbroker tail -n 1 -o jsonl stock/0); do
    end=$(printf %s "$last" | jq '.offset + 1')
    left=$(printf %s "$last" | jq -r .payload | cut -d ' ' -f 1)
    [ "$left" -gt 0 ] || { echo none left >&2; break; }
    mine="$((left - 1)) $id"
    for _ in $(seq 60); do
        echo "$mine" | logbroker produce --expect "$end" stock/0 && exit
        found=$(logbroker consume --from "$end" -n 1 stock/0)
        [ "$found" = "$mine" ] && exit
        [ "$found" ] && continue 2    # another buyer was first
        sleep 0.5
    done
    echo "undecided: '$mine' at offset $end" >&2
    break
done
exit 1
