# The tool. Each folder has the verbs of one subject; cli/ has what they all use.
logbroker_SOURCES += %D%/logbroker.c
EXTRA_DIST += %D%/README
