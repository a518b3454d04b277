dist_man_MANS = %D%/broker.ini.5 %D%/liblogbroker.3 %D%/logbroker-operations.7 %D%/logbroker-protocol.7 %D%/logbroker.1 \
	%D%/logbroker-journal.8 %D%/logbroker-performance.7 %D%/logbroker-repair.1 %D%/logsupervisor.8
dist_man_MANS += %D%/logbroker-from-kafka.7 %D%/logbroker-libraries.3 %D%/logbroker-postgres.7 %D%/logbroker-tutorial.7
dist_man_MANS += %D%/logbroker-consumers.7
dist_man_MANS += %D%/logbroker-backup.1 %D%/logbroker-backup.7 %D%/logbroker-containers.7 %D%/logbroker-design.7
if HAVE_KAFKA
dist_man_MANS += %D%/logbroker-kafka.8
endif
if HAVE_GATEWAY
dist_man_MANS += %D%/loggateway.8
endif

# The manual as Markdown is committed, so that only this target needs Python and mandoc.
EXTRA_DIST += %D%/markdown.py %D%/markdown
.PHONY: markdown
markdown:
	$(srcdir)/%D%/markdown.py

# Each public function in the libraries' symbol maps gets a link to liblogbroker(3). Each page gets the version in its footer.
list_functions = $(SED) -n '/^LOGBROKER_PRIVATE/,/^}/d; s/^[[:space:]]*\(lb_[a-z0-9_]*\);$$/\1/p' \
	$(srcdir)/client/lib/liblogbroker.map $(srcdir)/client/lib/liblogbroker-event.map
install-data-hook:
	for name in $$($(list_functions)); do ln -sf liblogbroker.3 "$(DESTDIR)$(man3dir)/$$name.3" || exit; done
	for page in $(dist_man_MANS); do \
	  $(SED) -i 's/^\.Os$$/.Os $(PACKAGE_STRING)/' "$(DESTDIR)$(mandir)/man$${page##*.}/$${page##*/}" || exit; \
	done
uninstall-hook:
	for name in $$($(list_functions)); do rm -f "$(DESTDIR)$(man3dir)/$$name.3" || exit; done
