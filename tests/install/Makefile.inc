# The installation, and builds for other systems.
test_scripts += %D%/version.sh
EXTRA_DIST += %D%/narrow.sh
