# The positions of the libraries, and the comparison of any position with the log.
logbroker_SOURCES += \
	%D%/fingerprint.c %D%/fingerprint.h %D%/follower.c %D%/follower.h %D%/mismatch.c %D%/mismatch.h %D%/shares.c %D%/shares.h
