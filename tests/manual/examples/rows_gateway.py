"""The programs and recipes of loggateway(8)."""

from dataclasses import dataclass, replace

from kit.manual import Display, File, Session
from kit.nginx import NGINX_CONF, UNPACK, UNPACKED, behind_nginx, start_nginx
from kit.roles import Counter, Follower, OneShot, Writer
from kit.table import ENDS, REPEATS, SHORT_LINGER, SURVIVES, Row, expect

PAGE = "loggateway.8"
BROWSERS = {"chromium": "chromium", "firefox": "firefox-esr"}
ORIGIN = "[gateway]\nallow_origin = http://localhost:3000"
# Like Caddy and HAProxy, and unlike the recipe, this proxy answers every request with 502 while the gateway is away.
PLAIN_PROXY = "server { listen 8080; location / { proxy_pass http://127.0.0.1:9094; proxy_set_header Host localhost; } }"
SYSLOG_NG = f"""libraries=({UNPACKED}/lib/*/)
LD_LIBRARY_PATH=$(IFS=:; echo "${{libraries[*]}}") exec {UNPACKED}/sbin/syslog-ng --foreground --stderr --no-caps \
    --module-path={UNPACKED}/modules --cfgfile="$PWD/syslog-ng.conf" --persist-file="$PWD/persist" --pidfile="$PWD/pid" \
    --control="$PWD/control"
"""


@dataclass(kw_only=True)
class Page(Follower):
    from_now: bool = True


# A browser is costly, so these roles take only the mishaps that their rows add.
class FirefoxPage(Page):
    mishaps = ("calm", "kill", "restore")


class ProxiedPage(Page):
    mishaps = ("calm", "kill")


class ListeningPage(Page):
    mishaps = ("calm", "restart", "retention")


class FetchingBuyer(Counter):
    mishaps = ("calm", "lost")


def list_browser_rows(name: str, program: str) -> list[Row]:
    page = Row(f"page-{name}", Display(PAGE, "<script"), Page(),
               expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES,
                      retention=ENDS.saying("Stopped: .*is gone"), restore=ENDS.saying("Stopped: .*restored")),
               command=f'exec "$TOP/tests/manual/examples/browser.py" {name} example 3000', needs=(program,), ini=ORIGIN, outage=12,
               edits={"120000": "25000"}, timeout=25, costly=True)
    if name == "firefox":
        page = replace(page, role=FirefoxPage(), results=expect(kill=SURVIVES, restore=page.results["restore"]))
    return [
        page,
        replace(page, name=f"page-{name}-502", role=ProxiedPage(), results=expect(kill=SURVIVES),
                edits=page.edits | {":9094": ":8080"}, files={"nginx.conf": NGINX_CONF, "site.conf": PLAIN_PROXY},
                build=UNPACK, setup=lambda case: start_nginx(case, 8080)),
        replace(page, name=f"eventsource-{name}", source=Display(PAGE, "new EventSource"), role=ListeningPage(),
                results=expect(restart=SURVIVES, retention=ENDS.saying("Stopped")), edits={},
                build="sed -i -e '1i <p id=state></p><pre id=log></pre><script>' -e '$a </script>' example"),
        replace(page, name=f"stock-fetch-{name}", source=File("tests/manual/examples/buy.html"), role=FetchingBuyer(buyers=1),
                results=expect(lost=SURVIVES), topic="stock", edits={}, timeout=10),
    ]


NGINX_URL = "https://ann:secret@localhost"
UNTIL = Row("until", Session(PAGE, "curl -f localhost:9094/topics/events/records"), OneShot(),
            expect(restart=ENDS, kill=ENDS, frozen=ENDS | SURVIVES, slow=SURVIVES, retention=ENDS, restore=ENDS),
            needs=("curl",), timeout=5)

ROWS = [
    *(row for name, program in BROWSERS.items() for row in list_browser_rows(name, program)),
    Row("stock-python", File("client/examples/stock.py"), Counter(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=SURVIVES, slow=SURVIVES, lost=SURVIVES, full=SURVIVES),
        command="python3 example", topic="stock", timeout=10),
    Row("post", Session(PAGE, "@app.log"), Writer(records=200),
        expect(restart=ENDS | SURVIVES, kill=ENDS, frozen=ENDS | SURVIVES, slow=SURVIVES, lost=ENDS, full=ENDS),
        command="cat >app.log; sh example", needs=("curl",), timeout=5),
    UNTIL,
    behind_nginx(replace(UNTIL, edits={"localhost:9094/topics": f"{NGINX_URL}/topics"})),
    Row("syslog-ng", File("etc/examples/syslog-ng.conf"), Writer(into="app.log", endless=True),
        expect(restart=REPEATS, kill=REPEATS, frozen=REPEATS, slow=SURVIVES, lost=REPEATS, full=SURVIVES),
        edits={"log {": "@version: 3.38\nlog {", "/var/log/": "./", "/var/lib/syslog-ng": "."},
        file="syslog-ng.conf", command=SYSLOG_NG, build=UNPACK, timeout=10),
    Row("log-service", Session(PAGE, "--framing none"), Follower(),
        expect(restart=SURVIVES, kill=SURVIVES, frozen=ENDS | SURVIVES, slow=SURVIVES, retention=ENDS.saying("records are gone"),
               restore=ENDS.saying("not the log that the position was taken from")),
        edits=SHORT_LINGER | {"$HOME/": "", ".pos otlp": ".pos events"}, needs=("curl",),
        setup=lambda case: case.serve('exec "$TOP/tests/manual/examples/log_service.py" 4318 >>stdout', 4318)),
]

EXEMPT = {
    Display(PAGE, "streamCursor"): "output, which tests/gateway/clients/examples.sh compares",
    Display(PAGE, "systemctl reload nginx"): "commands that a person types once; tests/gateway/clients/nginx.sh runs the trial",
}
