"""Programs with the mistakes that the table exists to find. Each must be caught in the mishap that shows it."""

from kit.roles import Counter, Follower, OneShot, Writer
from kit.table import Row, caught, expect

BUY_UNTIL_SUCCESS = """
until last=$(logbroker tail -n 1 -o jsonl events/0) &&
    echo "$last" | jq '.payload | tonumber - 1' | logbroker produce --expect "$(echo "$last" | jq '.offset + 1')" events/0
do sleep 0.2; done
"""

ROWS = [
    Row("planted-pipe", "logbroker consume events | cat", OneShot(), expect(retention=caught("exited with 0"))),
    Row("planted-status", "logbroker produce events; true", Writer(), expect(full=caught("missing, but it exited with 0"))),
    Row("planted-mute", "logbroker produce events 2>/dev/null", Writer(), expect(kill=caught("no message"))),
    Row("planted-skip", "logbroker follow --from 0 --on-gap earliest events 2>/dev/null", Follower(),
        expect(retention=caught("retention took .* no message"))),
    Row("planted-order", "tac | logbroker produce events", Writer(), expect(slow=caught("out of order"))),
    Row("planted-spin", "logbroker produce events || while :; do true 2>/dev/null </dev/tcp/127.0.0.1/9092; done", Writer(),
        expect(kill=caught("it spins")), command="bash example"),
    Row("planted-wait", "logbroker produce events || sleep 1000", Writer(), expect(lost=caught("waits for ever")), timeout=0),
    Row("planted-twice", BUY_UNTIL_SUCCESS, Counter(), expect(lost=caught("doubled")), needs=("jq",)),
]
