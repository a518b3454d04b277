test_scripts += tests/kafka/mirror_copy.sh tests/kafka/mirror_retention.sh tests/kafka/mirror_stops.sh
test_scripts += tests/kafka/readers.sh
EXTRA_DIST += tests/kafka/mirror_kit.sh
if HAVE_KAFKA
suites += tests/kafka/mirror_origin
endif
