# fuzz_NAME needs libFuzzer. replay_NAME runs the same code on the files in corpus/, in every make check.
fuzz_programs = \
	%D%/fuzz_request %D%/fuzz_settings %D%/fuzz_recovery %D%/fuzz_look %D%/fuzz_answer %D%/fuzz_directory \
	%D%/fuzz_report %D%/fuzz_inbox %D%/fuzz_journal
replay_programs = \
	%D%/replay_request %D%/replay_settings %D%/replay_recovery %D%/replay_look %D%/replay_answer \
	%D%/replay_directory %D%/replay_report %D%/replay_inbox %D%/replay_journal
EXTRA_PROGRAMS = $(fuzz_programs)
EXTRA_DIST += %D%/corpus %D%/gateway.dict

%C%_fuzz_request_SOURCES = %D%/fuzz_target.h %D%/fuzz_request.c
%C%_fuzz_request_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_replay_request_SOURCES = %D%/replay.c $(%C%_fuzz_request_SOURCES)

%C%_fuzz_settings_SOURCES = %D%/fuzz_target.h %D%/fuzz_settings.c
%C%_fuzz_settings_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_replay_settings_SOURCES = %D%/replay.c $(%C%_fuzz_settings_SOURCES)

%C%_fuzz_recovery_SOURCES = %D%/fuzz_target.h %D%/fuzz_recovery.c %D%/fuzz_files.h %D%/fuzz_files.c
%C%_fuzz_recovery_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_replay_recovery_SOURCES = %D%/replay.c $(%C%_fuzz_recovery_SOURCES)

%C%_fuzz_journal_SOURCES = %D%/fuzz_target.h %D%/fuzz_journal.c %D%/fuzz_files.h %D%/fuzz_files.c
%C%_fuzz_journal_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_replay_journal_SOURCES = %D%/replay.c $(%C%_fuzz_journal_SOURCES)

%C%_fuzz_look_SOURCES = %D%/fuzz_target.h %D%/fuzz_look.c
%C%_fuzz_look_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_replay_look_SOURCES = %D%/replay.c $(%C%_fuzz_look_SOURCES)

%C%_fuzz_answer_SOURCES = %D%/fuzz_target.h %D%/fuzz_answer.c
%C%_fuzz_answer_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_replay_answer_SOURCES = %D%/replay.c $(%C%_fuzz_answer_SOURCES)

%C%_fuzz_directory_SOURCES = %D%/fuzz_target.h %D%/fuzz_directory.c %D%/fuzz_files.h %D%/fuzz_files.c
%C%_fuzz_directory_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_replay_directory_SOURCES = %D%/replay.c $(%C%_fuzz_directory_SOURCES)

%C%_fuzz_report_SOURCES = %D%/fuzz_target.h %D%/fuzz_report.c %D%/packets.h %D%/packets.c
%C%_fuzz_report_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_replay_report_SOURCES = %D%/replay.c $(%C%_fuzz_report_SOURCES)

%C%_fuzz_inbox_SOURCES = %D%/fuzz_target.h %D%/fuzz_inbox.c %D%/packets.h %D%/packets.c
%C%_fuzz_inbox_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer -Wl,--wrap=log_fatal
%C%_replay_inbox_SOURCES = %D%/replay.c $(%C%_fuzz_inbox_SOURCES)
%C%_replay_inbox_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=log_fatal

if HAVE_ZSTD
fuzz_programs += %D%/fuzz_piece
replay_programs += %D%/replay_piece
endif
%C%_fuzz_piece_SOURCES = %D%/fuzz_target.h %D%/fuzz_piece.c %D%/fuzz_files.h %D%/fuzz_files.c
%C%_fuzz_piece_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_fuzz_piece_LDADD = $(logbroker_LDADD)
%C%_replay_piece_SOURCES = %D%/replay.c $(%C%_fuzz_piece_SOURCES)
%C%_replay_piece_LDADD = $(logbroker_LDADD)

if HAVE_GATEWAY
fuzz_programs += %D%/fuzz_gateway
replay_programs += %D%/replay_gateway
endif
%C%_fuzz_gateway_SOURCES = %D%/fuzz_target.h %D%/fuzz_gateway.c
%C%_fuzz_gateway_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
%C%_fuzz_gateway_LDADD = $(gateway_libraries)
%C%_replay_gateway_SOURCES = %D%/replay.c $(%C%_fuzz_gateway_SOURCES)
%C%_replay_gateway_LDADD = $(gateway_libraries)
