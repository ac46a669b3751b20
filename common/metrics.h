/* Process metrics in Prometheus format.
 *
 * Modules update counters in their own memory with relaxed atomics, so the hot
 * path needs no lock, no allocation and no global state. Values that a module
 * already tracks are not counted again. The metrics are written to a page only
 * when they are scraped, in the text exposition format 0.0.4
 * (https://prometheus.io/docs/instrumenting/exposition_formats/).
 *
 * Values read during concurrent updates may be from slightly different
 * moments. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"

/* ----------------------------------------------------------------- counting */

/* The number of latency bucket bounds. One more bucket holds slower calls. */
constexpr unsigned METRIC_BOUNDS = 14;

/* The number of error counters. The last one counts all further errors and
 * values that are not errnos. */
constexpr unsigned METRIC_ERRORS = 12;

/* Statistics of one kind of call. Zero-initialise it. Thread-safe. */
struct metric_calls {
    uint64_t buckets[METRIC_BOUNDS + 1]; /* atomic: calls by their duration */
    uint64_t sum_ns;                     /* atomic: of all durations */
    struct {
        int error;  /* atomic: positive errno; 0: free. Set once */
        uint64_t n; /* atomic */
    } errors[METRIC_ERRORS];
};

/* Record a completed call. `error` is 0 or an errno of either sign. */
void metric_calls_add(struct metric_calls *calls,
                      int error,
                      int64_t duration_ns);

/* Maximum number of names in a table. */
constexpr unsigned METRIC_TABLE_SIZE = 128;

/* Call statistics, keyed by name. */
struct metric_table;

/* Errors: -ENOMEM */
MUST_CHECK int metric_table_new(struct metric_table **ret_table);
void metric_table_free(struct metric_table *table); /* NULL is allowed */

/* Find or insert the entry for `name`, which the table borrows for its
 * lifetime. Returns NULL if the table is full. Thread-safe and lock-free. */
struct metric_calls *metric_table_get(struct metric_table *table,
                                      const char *name);

/* Read the number of calls recorded for `name`, and their total duration. */
void metric_table_sum(const struct metric_table *table,
                      const char *name,
                      uint64_t *ret_n,
                      uint64_t *ret_sum_ns);

/* Call metric_calls_add() on the entry for `name`. */
void metric_table_add(struct metric_table *table,
                      const char *name,
                      int error,
                      int64_t duration_ns);

/* ------------------------------------------------------------------ writing */

enum metric_type {
    METRIC_COUNTER,
    METRIC_GAUGE,
    METRIC_HISTOGRAM
};

struct metric_label {
    const char *name;
    const char *value; /* any text */
};

/* Begin a metric. All its samples must be written before the next metric
 * begins. `help` is one human-readable sentence. */
void metric_begin(FILE *page,
                  const char *name,
                  enum metric_type type,
                  const char *help);

/* Write a sample of the current metric. `labels` may be NULL if `n_labels` is
 * 0. */
void metric_sample(FILE *page,
                   const char *name,
                   const struct metric_label *labels,
                   size_t n_labels,
                   double value);

/* Write a metric with a single sample and no labels. */
void metric_write(FILE *page,
                  const char *name,
                  enum metric_type type,
                  const char *help,
                  double value);

/* Write a histogram without labels. `name` should end in _seconds. */
void metric_write_calls(FILE *page,
                        const char *name,
                        const char *help,
                        const struct metric_calls *calls);

/* The names under which a table is exported. */
struct metric_table_names {
    const char *seconds; /* of the histogram: "gabion_..._seconds" */
    /* Name of the counter: "gabion_..._errors_total". It has an additional
     * label `error`, such as "ENOENT". NULL: errors are not exported. */
    const char *errors;
    const char *label; /* label for the table's keys: "method" */
    const char *help;  /* what is counted: "RPCs served" */
};

/* Write the calls recorded in `table`, labelled by name. */
void metric_write_table(FILE *page,
                        const struct metric_table_names *names,
                        const struct metric_table *table);
