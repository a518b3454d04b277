/*
 * Prints the result of a benchmark.
 */
#ifndef BENCH_FIGURES_H
#define BENCH_FIGURES_H

#include "client/tool/bench/trial.h"

/* Writes text or JSON to standard output. Returns an exit code and reports errors. */
int figures_print(const struct trial *trial);

#endif
