kafka_sources += \
	client/kafka/mirror/compare.c \
	client/kafka/mirror/fill.c \
	client/kafka/mirror/fill.h \
	client/kafka/mirror/mirror.c \
	client/kafka/mirror/origin.c \
	client/kafka/mirror/origin.h \
	client/kafka/mirror/pairs.c \
	client/kafka/mirror/pairs.h \
	client/kafka/mirror/resume.c \
	client/kafka/mirror/resume.h \
	client/kafka/mirror/target.c \
	client/kafka/mirror/target.h \
	client/kafka/mirror/writer.c \
	client/kafka/mirror/writer.h
