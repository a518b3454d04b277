# The programs of the last release, and the data of all releases.
EXTRA_DIST += %D%/compat.sh %D%/compat_libraries.py %D%/compat_manual.py
