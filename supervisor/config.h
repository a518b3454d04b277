/*
 * Loads broker.ini for a start, -t or -T. Decides where its errors and warnings go, and the exit status.
 */
#ifndef SUPERVISOR_CONFIG_H
#define SUPERVISOR_CONFIG_H

#include "supervisor/options.h"
#include "common/config/settings.h"

/*
 * Reads the file, sets the log level and checks the settings against the data directory. Returns 0, or the exit status after
 * reporting the errors. The caller frees *settings in both cases.
 */
int config_load(const struct options *options, struct settings *settings);

/* Prints the effective configuration. Returns the exit status. */
int config_print(const struct options *options);

#endif
