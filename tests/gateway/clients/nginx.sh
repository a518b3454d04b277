#!/bin/bash
# Passwords, access rules and client libraries behind the nginx recipe of loggateway(8).
set -u
# shellcheck source=tests/gateway/clients/followers.sh
. "$(dirname "$0")/followers.sh"
# shellcheck source=tests/gateway/clients/nginx-recipe.sh
. "$here/nginx-recipe.sh"

# behind_proxy FUNCTION [LOG_KEYS]
behind_proxy() {
	choose_own_address
	make_certificate
	log_keys=${2:-} start_gateway
	start_proxy
	"$1"
	stop_proxy
	stop_broker
}

# expect_status STATUS CURL_ARGUMENT...: leaves the body in the file "answer".
expect_status() {
	local status
	status=$(curl -sS -m 120 -o answer -w '%{http_code}' "${@:2}")
	[ "$status" = "$1" ] || { echo "curl ${*:2}: status $status instead of $1"; return 1; }
}

only_a_preflight_passes_without_the_password() {
	local url=$proxy/topics/events/0
	expect_status 401 -d stranger "$url"
	expect_status 401 -u ann:wrong -d stranger "$url"
	expect_status 204 -u ann:secret -d known "$url"
	expect_status 401 "$url"
	expect_status 401 --head "$url"
	expect_status 401 "$url?live=sse"
	expect_status 204 -X OPTIONS -d stranger "$url"
	expect_status 200 -u ann:secret "$url"
	[ "$(<answer)" = known ]
}

the_trial_lists_the_topics() {
	print_example cacert | sed -n "s|/etc/nginx|$PWD|; s/-u ann/&:secret/; s|https://\$(hostname)|$proxy|; s/^\$ //p" |
	    env -u CURL_CA_BUNDLE -u SSL_CERT_FILE sh 2>curl.err | grep -q '"events"'
}

a_post_of_15_mb_is_stored_over_http_2() {
	seq -f %099g 150000 >lines
	[ "$(curl -sS -m 120 -u ann:secret --data-binary @lines -w '%{http_code} %{http_version}' \
	    "$proxy/topics/events/0")" = '204 2' ]
	logbroker consume events | cmp - lines
}

a_topic_for_local_readers_stays_closed() {
	expect_status 200 "http://$gateway/topics/events/0"
	expect_status 403 -u ann:secret "$proxy/topics/events/0"
	expect_status 403 -u ann:secret "$proxy/topics/events/records"
}

an_append_fails_while_the_broker_is_away() {
	stop_broker
	expect_status 502 -u ann:secret -d lost "$proxy/topics/events/0"
	expect_status 502 -u ann:secret -d lost "$proxy/topics/events/0?live=sse"
	start_gateway
}

# Prints the status of an append, and its header Logbroker-Stored.
show_outcome() {
	curl -sS -m 120 -o answer -w '%{http_code} %header{logbroker-stored}' -u ann:secret -d record "$proxy/topics/$1"
}

has_unread_request() {
	[ -n "$(ss -Htn state established src "$gateway" | awk '$1 > 0')" ]
}

only_an_append_that_was_not_sent_is_marked_as_not_stored() {
	local frozen sender
	[ "$(show_outcome events)" = '204 ' ]
	[ "$(show_outcome unknown)" = '404 no' ]
	frozen=$(pgrep -P "$broker" -x loggateway)
	kill -STOP "$frozen"
	show_outcome events >cut.out &
	sender=$!
	await has_unread_request
	kill_broker
	wait $sender
	[ "$(<cut.out)" = '502 ' ]
	[ "$(show_outcome events)" = '502 no' ]
	start_gateway
}

http_1_0_gets_at_most_a_page() {
	local url=$proxy/topics/events/records old=(--http1.0 --no-alpn -u ann:secret)
	expect_status 400 "${old[@]}" "$url?until=now"
	expect_status 200 "${old[@]}" "$url"
	seq -f %099g 20000 | tee lines | logbroker produce events
	expect_status 400 "${old[@]}" "$url"
	expect_status 200 "${old[@]}" "$url?offset=-1"
	expect_status 200 -u ann:secret "$url"
	sort answer | cmp - lines
}

# Runs the page of loggateway(8) with the credentials that the recipe asks for. The console gets what the page shows.
the_page_follows_from_another_origin() {
	choose_own_address
	make_certificate
	start_browser
	start_gateway
	start_proxy
	printf %s "${proxy/\/\////ann:secret@}/topics" >login
	run_in_page <<-END
	new MutationObserver(changes => changes.filter(change => change.target.id && change.addedNodes.length > 0)
	    .forEach(change => console.log(change.addedNodes[0].data + "\n"))).observe(document, {childList: true, subtree: true});
	</script>$(print_example '<script' | sed "s|http://localhost:[0-9]*|$proxy|; s/signal:/credentials: 'include', &/")<script>
	END
	await slowly grep -qx Following chromium.out
	stop_broker
	await slowly grep -q ^Retrying chromium.out
	start_gateway
	echo after-outage | logbroker produce events
	await slowly grep -qx after-outage chromium.out
	stop_browser
	stop_proxy
	stop_broker
}

# The page is on another port than the proxy. The browser retries every three seconds, so it meets the outage several times.
followers_get_each_record_once_across_an_outage_of_10_s() {
	choose_own_address
	make_certificate
	start_browser
	start_gateway
	start_proxy
	append_records backlog 2000
	printf %s "${proxy/\/\////ann:secret@}/topics" >login
	start_followers "$proxy" "Basic $(printf ann:secret | base64)"
	expect_each_record_once
	append_records before-outage 2000
	stop_broker
	sleep 10
	start_gateway
	append_records after-outage 10
	expect_each_record_once
	stop_followers
	stop_proxy
	stop_broker
}

install_once debian "$here/debian.list"
check behind_proxy only_a_preflight_passes_without_the_password
check behind_proxy the_trial_lists_the_topics
check behind_proxy a_post_of_15_mb_is_stored_over_http_2
check behind_proxy a_topic_for_local_readers_stays_closed 'allow_read = 127.0.0.1'
check behind_proxy an_append_fails_while_the_broker_is_away
check behind_proxy only_an_append_that_was_not_sent_is_marked_as_not_stored
check behind_proxy http_1_0_gets_at_most_a_page
need_followers
check the_page_follows_from_another_origin
check followers_get_each_record_once_across_an_outage_of_10_s
finish
