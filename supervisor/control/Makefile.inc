# The commands of the control socket.
libsupervisor_a_SOURCES += \
	%D%/answer.c %D%/answer.h %D%/control.c %D%/control.h %D%/paths.c %D%/paths.h %D%/reloading.c %D%/reloading.h \
	%D%/trimming.c %D%/trimming.h
