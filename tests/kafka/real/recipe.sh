# shellcheck shell=bash
# Sourced by the parts that follow SEVERAL MACHINES in logbroker-kafka(8). The functions take their text from the manual.

top=$(cd "$(dirname "$0")/../../.." && pwd)
export PYTHONPATH=$top/client/python:$top/tests PYTHONDONTWRITEBYTECODE=1 no_proxy='*'

# print_manual Session|Display TEXT [PAGE]: the commands, or the whole display, with this text.
print_manual() {
	python3 -c 'import sys; from kit import manual; print(getattr(manual, sys.argv[1])(*sys.argv[2:]).text(), end="")' \
	    "$1" "${3:-logbroker-kafka.8}" "$2"
}

print_serve_args() {
	print_manual Display SERVE_ARGS | sed -n 's/.*SERVE_ARGS=\(.*\)"/\1/p'
}

# Prints a whole nginx.conf, and creates the files that it names.
prepare_nginx() {
	print_manual Session 'openssl req' loggateway.8 | sed "s/\$(hostname)/localhost/" | sh 2>openssl.log
	# An nginx that was built without libcrypt cannot check the manual's kind of hash.
	print_manual Session 'openssl passwd' loggateway.8 | sed 's/passwd -6/passwd -apr1 secret/' | sh
	cat <<-END
	daemon off; master_process off; user root; pid nginx.pid; error_log stderr;
	events {}
	http {
		access_log off;
		$(printf '%s_temp_path temp; ' client_body proxy fastcgi uwsgi scgi)
		$(sed "s|/etc/nginx|$PWD|" "$top/client/examples/nginx-serve.conf")
	}
	END
}

# Runs the nginx.conf of the current directory; sets nginx and proxy.
start_nginx() {
	export {CURL_CA_BUNDLE,SSL_CERT_FILE,NODE_EXTRA_CA_CERTS}="$PWD/logbroker.crt"
	"${LOGBROKER_TEST_NGINX:-$top/build/clients/debian/usr/sbin/nginx}" -p "$PWD" -c nginx.conf -e stderr 2>nginx.err &
	# shellcheck disable=SC2034 # for the parts
	nginx=$! proxy=https://ann:secret@localhost
	await test -s nginx.pid
}
