# The tool's checkpoints, the positions of the libraries, and the comparison of any position with the log.
logbroker_SOURCES += \
	%D%/checkpoint.c %D%/checkpoint.h %D%/checkpoint_positions.c %D%/checkpoint_text.c %D%/checkpoint_text.h \
	%D%/fingerprint.c %D%/fingerprint.h %D%/follower.c %D%/follower.h %D%/links.c %D%/links.h %D%/mismatch.c %D%/mismatch.h \
	%D%/shares.c %D%/shares.h
