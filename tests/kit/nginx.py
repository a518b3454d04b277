"""Puts nginx in front of the gateway of a case."""

from dataclasses import replace

from kit.case import Case
from kit.manual import File, Session
from kit.table import Row

PAGE = "loggateway.8"
UNPACK = 'bash "$TOP/tests/gateway/clients/unpack.sh"'
UNPACKED = '"$TOP"/build/clients/debian/usr'
NGINX_CONF = """daemon off; master_process off; user root; pid nginx.pid; error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
    include site.conf;
}
"""


def start_nginx(case: Case, port: int = 443) -> None:
    case.serve(f'exec {UNPACKED}/sbin/nginx -p "$PWD" -c nginx.conf -e stderr', port)


def behind_nginx(row: Row) -> Row:
    """The same row through the recipe, with TLS and a password."""
    recipe = {"site.conf": File("etc/examples/nginx-gateway.conf"), "certificate.sh": Session(PAGE, "openssl req"),
              "user.sh": Session(PAGE, "openssl passwd"), "nginx.conf": NGINX_CONF}
    edits = {"/etc/nginx/": "", "$(hostname)": "localhost", "passwd -6": "passwd -6 secret"}
    return replace(row, name=f"nginx-{row.name}", files=row.files | recipe, edits=row.edits | edits, setup=start_nginx,
                   build=f"{UNPACK}; sh certificate.sh; sh user.sh", needs=(*row.needs, "openssl"),
                   command=f"export {{CURL_CA_BUNDLE,SSL_CERT_FILE}}=logbroker.crt; {row.command}")
