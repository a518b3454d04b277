# Shell completion.
bashcompletiondir = $(datadir)/bash-completion/completions
dist_bashcompletion_DATA = etc/completion/bash/logbroker etc/completion/bash/logsupervisor
zshcompletiondir = $(datadir)/zsh/site-functions
dist_zshcompletion_DATA = etc/completion/zsh/_logbroker

EXTRA_DIST += etc/Containerfile .dockerignore

# The service. Its unit names directories, which are known to make alone.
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
# Without loggateway, a broker would refuse to start with the gateway's address.
if !HAVE_GATEWAY
if_no_gateway = s/^listen = 127.0.0.1:9094$$/listen = off/
endif
# The sample configuration, never over one that is there. Its topic keeps the partitions that an earlier installation left.
install-data-local:
	$(MKDIR_P) "$(DESTDIR)$(sysconfdir)/logbroker"
	file="$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"; count=1; \
	while test -d "$(DESTDIR)/var/lib/logbroker/events-$$count"; do count=$$((count + 1)); done; \
	test -e "$$file" || { $(INSTALL_DATA) $(srcdir)/etc/broker.ini "$$file" && \
	  $(SED) -i -e '$(if_no_gateway)' -e "s/^events = 1$$/events = $$count/" "$$file"; }
# make distcheck wants nothing left; a configuration that was changed stays.
uninstall-local:
	if $(SED) '$(if_no_gateway)' $(srcdir)/etc/broker.ini | cmp -s - "$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"; then \
	  rm -f "$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"; rmdir "$(DESTDIR)$(sysconfdir)/logbroker" || :; fi
