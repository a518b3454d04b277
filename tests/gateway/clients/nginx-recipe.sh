# shellcheck shell=bash
# Sourced after common.sh. Runs etc/examples/nginx-gateway.conf, apart from addresses and paths, in a private instance.
# shellcheck disable=SC2154,SC2034 # common.sh sets the variables, and the pieces use $proxy

# Also creates the proxy's user. No broker runs yet.
make_certificate() {
	LOGBROKER_ADDR='' print_example 'openssl passwd' |
	    sed "/apt install/d; s/^# //; s/DNS:\$(hostname)/IP:$host/; s/passwd -6/& secret/" | sh -e 2>openssl.log
	export {CURL_CA_BUNDLE,SSL_CERT_FILE,NODE_EXTRA_CA_CERTS}="$PWD/logbroker.crt"
}

# Sets $proxy to the proxy's URL. nginx cannot take port 0, so it gets one that was just free on this test's address.
start_proxy() {
	local listen
	listen=$host:$(python3 -c 'import socket, sys; print(socket.create_server((sys.argv[1], 0)).getsockname()[1])' "$host")
	proxy=https://$listen
	cat >nginx.conf <<-END
	daemon off; master_process off; pid nginx.pid; error_log stderr;
	events {}
	http {
		access_log off;
		$(printf '%s_temp_path temp; ' client_body proxy fastcgi uwsgi scgi)
		$(print_settings nginx-gateway.conf |
		    sed "s/listen 443/listen $listen/; s/127.0.0.1:9094/$gateway/; s|/etc/nginx|$PWD|")
	}
	END
	"$unpacked/sbin/nginx" -p "$PWD" -c nginx.conf -e stderr 2>nginx.err &
	nginx=$!
	await test -s nginx.pid
}

stop_proxy() {
	kill "$nginx"
	wait "$nginx"
}
