#include "common/metrics.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/mix64.h"

constexpr double NS_PER_S = 1e9;
constexpr int ERRNO_MAX = 4095;

/* Bucket bounds, from a cache hit to a timeout. */
static const struct {
    int64_t ns;
    const char *text; /* in seconds */
} bounds[METRIC_BOUNDS] = {
    { 25000, "0.000025" }, { 100000, "0.0001" },  { 250000, "0.00025" },
    { 500000, "0.0005" },  { 1000000, "0.001" },  { 2500000, "0.0025" },
    { 5000000, "0.005" },  { 10000000, "0.01" },  { 25000000, "0.025" },
    { 100000000, "0.1" },  { 250000000, "0.25" }, { 1000000000, "1" },
    { 5000000000, "5" },   { 30000000000, "30" },
};

/* ----------------------------------------------------------------- counting */

static uint64_t get(const uint64_t *count)
{
    return __atomic_load_n(count, __ATOMIC_RELAXED);
}

/* Slots are claimed in order and never released. An error without a name, which
 * a peer may send, is counted in the last slot. */
static void add_error(struct metric_calls *calls, int error)
{
    unsigned i = strerrorname_np(error) != nullptr ? 0 : METRIC_ERRORS - 1;

    for (; i < METRIC_ERRORS - 1; i++) {
        int *place = &calls->errors[i].error;
        int taken = __atomic_load_n(place, __ATOMIC_RELAXED);

        if (taken == 0 &&
            __atomic_compare_exchange_n(place, &taken, error, false,
                                        __ATOMIC_RELAXED, __ATOMIC_RELAXED)) {
            break;
        }
        if (taken == error) {
            break;
        }
    }
    (void)__atomic_add_fetch(&calls->errors[i].n, 1, __ATOMIC_RELAXED);
}

void metric_calls_add(struct metric_calls *calls,
                      int error,
                      int64_t duration_ns)
{
    unsigned i = 0;

    while (i < METRIC_BOUNDS && duration_ns > bounds[i].ns) {
        i++;
    }
    (void)__atomic_add_fetch(&calls->buckets[i], 1, __ATOMIC_RELAXED);
    (void)__atomic_add_fetch(&calls->sum_ns,
                             duration_ns > 0 ? (uint64_t)duration_ns : 0,
                             __ATOMIC_RELAXED);
    if (error != 0) {
        add_error(calls, error > 0 || error < -ERRNO_MAX ? error : -error);
    }
}

/* -------------------------------------------------------------------- table */

struct entry {
    const char *name; /* atomic, borrowed; NULL: free. Set once */
    struct metric_calls calls;
};

/* Open addressing with linear probing. */
struct metric_table {
    struct entry entries[METRIC_TABLE_SIZE];
};

int metric_table_new(struct metric_table **ret_table)
{
    *ret_table = calloc(1, sizeof **ret_table);
    return *ret_table != nullptr ? 0 : -ENOMEM;
}

void metric_table_free(struct metric_table *table)
{
    free(table);
}

static uint64_t hash(const char *name)
{
    uint64_t h = 0;

    for (; *name != '\0'; name++) {
        h = h * 31 + (unsigned char)*name;
    }
    return mix64(h);
}

struct metric_calls *metric_table_get(struct metric_table *table,
                                      const char *name)
{
    uint64_t first = hash(name);

    for (uint64_t i = 0; i < METRIC_TABLE_SIZE; i++) {
        struct entry *entry = &table->entries[(first + i) % METRIC_TABLE_SIZE];
        const char *taken = __atomic_load_n(&entry->name, __ATOMIC_ACQUIRE);

        if (taken == nullptr &&
            __atomic_compare_exchange_n(&entry->name, &taken, name, false,
                                        __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)) {
            return &entry->calls;
        }
        if (taken == name || strcmp(taken, name) == 0) {
            return &entry->calls;
        }
    }
    return nullptr;
}

static uint64_t count_calls(const struct metric_calls *calls)
{
    uint64_t n = 0;

    for (unsigned i = 0; i <= METRIC_BOUNDS; i++) {
        n += get(&calls->buckets[i]);
    }
    return n;
}

void metric_table_sum(const struct metric_table *table,
                      const char *name,
                      uint64_t *ret_n,
                      uint64_t *ret_sum_ns)
{
    *ret_n = 0;
    *ret_sum_ns = 0;
    for (size_t i = 0; i < METRIC_TABLE_SIZE; i++) {
        const struct entry *entry = &table->entries[i];
        const char *taken = __atomic_load_n(&entry->name, __ATOMIC_ACQUIRE);

        if (taken != nullptr && strcmp(taken, name) == 0) {
            *ret_n = count_calls(&entry->calls);
            *ret_sum_ns = get(&entry->calls.sum_ns);
            return;
        }
    }
}

void metric_table_add(struct metric_table *table,
                      const char *name,
                      int error,
                      int64_t duration_ns)
{
    struct metric_calls *calls = metric_table_get(table, name);

    if (calls != nullptr) {
        metric_calls_add(calls, error, duration_ns);
    }
}

/* ------------------------------------------------------------------ writing */

/* Write `text`, escaping newlines, backslashes and, if `is_quoted`, quotes. */
static void write_escaped(FILE *page, const char *text, bool is_quoted)
{
    for (; *text != '\0'; text++) {
        if (*text == '\n') {
            (void)fputs("\\n", page);
        } else {
            if (*text == '\\' || (is_quoted && *text == '"')) {
                (void)fputc('\\', page);
            }
            (void)fputc(*text, page);
        }
    }
}

void metric_begin(FILE *page,
                  const char *name,
                  enum metric_type type,
                  const char *help)
{
    static const char *const types[] = { [METRIC_COUNTER] = "counter",
                                         [METRIC_GAUGE] = "gauge",
                                         [METRIC_HISTOGRAM] = "histogram" };

    (void)fprintf(page, "# HELP %s ", name);
    write_escaped(page, help, false);
    (void)fprintf(page, "\n# TYPE %s %s\n", name, types[type]);
}

void metric_sample(FILE *page,
                   const char *name,
                   const struct metric_label *labels,
                   size_t n_labels,
                   double value)
{
    (void)fputs(name, page);
    for (size_t i = 0; i < n_labels; i++) {
        (void)fprintf(page, "%c%s=\"", i == 0 ? '{' : ',', labels[i].name);
        write_escaped(page, labels[i].value, true);
        (void)fputc('"', page);
    }
    (void)fprintf(page, "%s %.15g\n", n_labels > 0 ? "}" : "", value);
}

void metric_write(FILE *page,
                  const char *name,
                  enum metric_type type,
                  const char *help,
                  double value)
{
    metric_begin(page, name, type, help);
    metric_sample(page, name, nullptr, 0, value);
}

/* The samples of a histogram; `label`, if not NULL, is on each of them. */
static void write_histogram(FILE *page,
                            const char *name,
                            const struct metric_label *label,
                            const struct metric_calls *calls)
{
    struct metric_label labels[2] = { { nullptr, nullptr } };
    size_t n_labels = label != nullptr ? 1 : 0;
    char part[128];
    uint64_t n = 0;

    if (label != nullptr) {
        labels[0] = *label;
    }
    labels[n_labels].name = "le";
    (void)snprintf(part, sizeof part, "%s_bucket", name);
    for (unsigned i = 0; i <= METRIC_BOUNDS; i++) {
        labels[n_labels].value = i < METRIC_BOUNDS ? bounds[i].text : "+Inf";
        n += get(&calls->buckets[i]);
        metric_sample(page, part, labels, n_labels + 1, (double)n);
    }
    (void)snprintf(part, sizeof part, "%s_sum", name);
    metric_sample(page, part, labels, n_labels,
                  (double)get(&calls->sum_ns) / NS_PER_S);
    (void)snprintf(part, sizeof part, "%s_count", name);
    metric_sample(page, part, labels, n_labels, (double)n);
}

void metric_write_calls(FILE *page,
                        const char *name,
                        const char *help,
                        const struct metric_calls *calls)
{
    metric_begin(page, name, METRIC_HISTOGRAM, help);
    write_histogram(page, name, nullptr, calls);
}

static void write_errors(FILE *page,
                         const struct metric_table_names *names,
                         const struct entry *entry)
{
    for (unsigned i = 0; i < METRIC_ERRORS; i++) {
        int error =
            __atomic_load_n(&entry->calls.errors[i].error, __ATOMIC_RELAXED);
        const char *text = error != 0 ? strerrorname_np(error) : nullptr;
        const struct metric_label labels[] = {
            { names->label, entry->name },
            { "error", text != nullptr ? text : "other" }
        };
        uint64_t n = get(&entry->calls.errors[i].n);

        if (n > 0) {
            metric_sample(page, names->errors, labels, 2, (double)n);
        }
    }
}

/* Whether the entry has counted any call. */
static bool is_used(const struct entry *entry)
{
    return __atomic_load_n(&entry->name, __ATOMIC_ACQUIRE) != nullptr &&
           count_calls(&entry->calls) > 0;
}

void metric_write_table(FILE *page,
                        const struct metric_table_names *names,
                        const struct metric_table *table)
{
    char help[160];

    (void)snprintf(help, sizeof help, "%s, by how long they took", names->help);
    metric_begin(page, names->seconds, METRIC_HISTOGRAM, help);
    for (size_t i = 0; i < METRIC_TABLE_SIZE; i++) {
        const struct entry *entry = &table->entries[i];
        const struct metric_label label = { names->label, entry->name };

        if (is_used(entry)) {
            write_histogram(page, names->seconds, &label, &entry->calls);
        }
    }
    if (names->errors == nullptr) {
        return;
    }
    (void)snprintf(help, sizeof help, "%s that ended with an error",
                   names->help);
    metric_begin(page, names->errors, METRIC_COUNTER, help);
    for (size_t i = 0; i < METRIC_TABLE_SIZE; i++) {
        if (is_used(&table->entries[i])) {
            write_errors(page, names, &table->entries[i]);
        }
    }
}
