/* SPDX-License-Identifier: Apache-2.0 */
/* Process-wide counters, gauges and histograms in the Prometheus text format.
 * Thread-safe: registration takes a lock, updates are lock-free. */
#ifndef TG_COMMON_BASE_METRICS_H
#define TG_COMMON_BASE_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"

enum {
    METRICS_MAX = 2048,       /* time series per process */
    METRIC_LABELS_MAX = 4,    /* labels per metric */
    METRIC_LABEL_BYTES = 256, /* formatted size of all labels of a metric */
    METRIC_BUCKETS_MAX = 24   /* buckets per histogram, excluding +Inf */
};

struct metric;

struct metric_label {
    const char *name;
    const char *value;
};

/* Inclusive upper bounds, ascending, in the unit passed to metric_observe. scale converts that unit
 * for output (1e-6: microseconds to seconds).
 * Must have static lifetime. */
struct metric_buckets {
    size_t count;
    uint64_t bounds[METRIC_BUCKETS_MAX];
    double scale;
};

/* 100 µs to 60 s, observed in microseconds, printed in seconds. */
extern const struct metric_buckets metric_buckets_latency;

/* Finds or registers a metric. name and help must have static lifetime; labels are copied.
 * Never returns NULL: if the registry is full or the labels are too long, the result is a
 * placeholder that is not exported, and
 * tidegate_metrics_refused_total is incremented. */
struct metric *metric_counter(const char *name, const char *help, const struct metric_label *labels,
                              size_t label_count);
struct metric *metric_gauge(const char *name, const char *help, const struct metric_label *labels,
                            size_t label_count);
/* A gauge that is set in microseconds and printed in seconds. */
struct metric *metric_duration(const char *name, const char *help);
struct metric *metric_histogram(const char *name, const char *help,
                                const struct metric_buckets *buckets,
                                const struct metric_label *labels, size_t label_count);

void metric_add(struct metric *metric, uint64_t n);         /* counter */
void metric_set(struct metric *metric, int64_t value);      /* gauge */
void metric_gauge_add(struct metric *metric, int64_t by);   /* adds to a gauge */
void metric_observe(struct metric *metric, uint64_t value); /* histogram */
/* Set an unlabeled gauge or counter by name, for values that are copied before each print. */
void metrics_set_gauge(const char *name, const char *help, uint64_t value);
void metrics_set_counter(const char *name, const char *help, uint64_t total);
/* A counter's or gauge's value; a histogram's number of observations. */
int64_t metric_value(const struct metric *metric);

struct metrics_summary {
    int64_t sum;    /* of the metric_value()s */
    int64_t min;    /* likewise; INT64_MAX if there is none */
    uint64_t above; /* observations greater than `bound`, which must be that of a bucket */
};
/* Summarizes the series of that name. If `labels` is not NULL, only that with these labels, as printed. */
struct metrics_summary metrics_summarize(const char *name, const char *labels, uint64_t bound);

/* Appends all metrics, grouped by name, in registration order. */
void metrics_print(struct buf *out);

#endif
