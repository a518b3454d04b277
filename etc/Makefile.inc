# Shell completion.
bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = etc/completion/bash/logbroker etc/completion/bash/logsupervisor
zshcompletiondir = $(datadir)/zsh/site-functions
dist_zshcompletion_DATA = etc/completion/zsh/_logbroker

EXTRA_DIST += etc/README etc/Containerfile .dockerignore
# Each file by name, so that the keys in .env and the local backup stay out of the archive.
EXTRA_DIST += etc/compose/compose.yaml etc/compose/conf/broker.ini etc/compose/example.env etc/compose/steps.sh
EXTRA_DIST += etc/kubernetes/logbroker.yaml etc/kubernetes/restore.yaml etc/kubernetes/tools.yaml

# README's picture. To regenerate it: ./runtests page && cp build/gcc/screenshots/live-page.png etc
EXTRA_DIST += etc/live-page.png

# The service. make generates its unit, because only make knows the installation directories.
EXTRA_DIST += etc/broker.ini etc/logbroker.service.in
CLEANFILES = etc/logbroker.service
etc/logbroker.service: etc/logbroker.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && $(SED) -e 's|[@]bindir[@]|$(bindir)|' -e 's|[@]sbindir[@]|$(sbindir)|' \
	  -e 's|[@]sysconfdir[@]|$(sysconfdir)|' $(srcdir)/etc/logbroker.service.in >$@.tmp && mv $@.tmp $@
sysusersdir = $(prefix)/lib/sysusers.d
dist_sysusers_DATA = etc/sysusers.d/logbroker.conf
dist_pkgdata_DATA = etc/prometheus-alerts.yml etc/grafana-dashboard.json
if INSTALL_UNIT
systemdsystemunit_DATA = etc/logbroker.service
endif
EXTRA_DIST += etc/logbroker-backup.service.in
CLEANFILES += etc/logbroker-backup.service
etc/logbroker-backup.service: etc/logbroker-backup.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && $(SED) -e 's|[@]bindir[@]|$(bindir)|' -e 's|[@]sysconfdir[@]|$(sysconfdir)|' \
	  $(srcdir)/etc/logbroker-backup.service.in >$@.tmp && mv $@.tmp $@
# Also without libzstd: the unit then fails with the tool's explanation.
if INSTALL_UNIT
systemdsystemunit_DATA += etc/logbroker-backup.service
endif
# Without loggateway, a broker would refuse to start with the gateway's address.
if !HAVE_GATEWAY
if_no_gateway = s/^listen = 127.0.0.1:9094$$/listen = off/
endif
# Installs the sample configuration unless one exists. Its topic keeps the partitions that an earlier installation left.
install-data-local:
	$(MKDIR_P) "$(DESTDIR)$(sysconfdir)/logbroker"
	file="$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"; count=1; \
	while test -d "$(DESTDIR)/var/lib/logbroker/events-$$count"; do count=$$((count + 1)); done; \
	test -e "$$file" || { $(INSTALL_DATA) $(srcdir)/etc/broker.ini "$$file" && \
	  $(SED) -i -e '$(if_no_gateway)' -e "s/^events = 1$$/events = $$count/" "$$file"; }
# Removes the configuration only if it is unchanged. make distcheck fails if a file is left.
uninstall-local:
	if $(SED) '$(if_no_gateway)' $(srcdir)/etc/broker.ini | cmp -s - "$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"; then \
	  rm -f "$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"; rmdir "$(DESTDIR)$(sysconfdir)/logbroker" || :; fi

# An archive of programs that run from any directory and need only glibc. The objects are those of the normal build.
EXTRA_DIST += etc/dist-binary.sh etc/dist-random.c etc/no-rpath.sh
binary_tree = $(distdir)-linux-$(host_cpu)
binary_step = tree=$(binary_tree) srcdir='$(srcdir)' LINK='$(CCLD) $(AM_CFLAGS) $(CFLAGS) $(LDFLAGS)' LIBS='$(LIBS)' \
	READELF='$(READELF)' $(SHELL) $(srcdir)/etc/dist-binary.sh
binary_places = DESTDIR=$(binary_tree) mandir=/share/man examplesdir=/examples pkgdatadir=/share/logbroker
.PHONY: dist-binary
if HAVE_GATEWAY
dist-binary: logsupervisor$(EXEEXT) logworker$(EXEEXT) loggateway$(EXEEXT) logbroker$(EXEEXT) logbroker-journal$(EXEEXT)
	$(AM_V_GEN)rm -rf $(binary_tree) $(binary_tree).tar.gz && $(MKDIR_P) $(binary_tree)/bin
	$(AM_V_at)$(binary_step) link logsupervisor $(logsupervisor_OBJECTS) $(logsupervisor_LDADD)
	$(AM_V_at)$(binary_step) link logworker $(logworker_OBJECTS) $(logworker_LDADD)
	$(AM_V_at)$(binary_step) link loggateway $(loggateway_OBJECTS) $(loggateway_LDADD)
	$(AM_V_at)$(binary_step) link logbroker $(logbroker_OBJECTS) $(logbroker_LDADD)
	$(AM_V_at)$(binary_step) link logbroker-journal $(logbroker_journal_OBJECTS) $(logbroker_journal_LDADD)
	$(AM_V_at)$(MAKE) $(binary_places) install-man install-dist_examplesDATA install-dist_pkgdataDATA \
	  $(install_libraries) >/dev/null
	$(AM_V_at)$(MAKE) $(binary_places) install-data-hook >/dev/null
	$(AM_V_at)rm -f $(binary_tree)/share/man/man8/logbroker-kafka.8 $(binary_tree)/examples/nginx-serve.conf
	$(AM_V_at)$(binary_step) pack $(HTTP_PARSER_LIBS) $(ZSTD_LIBS) $(LIBS)
else
dist-binary:
	@echo 'dist-binary: this build has no loggateway; run configure --with-gateway, which names what is missing' >&2; exit 1
endif
