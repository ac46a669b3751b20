#include "storaged/meta/usage/quota_metrics.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>

#include "cluster/usage/quota.h"
#include "common/metrics.h"

struct label_text {
    char text[3 * PATH_MAX + 2];
};

/* Prometheus rejects a whole page for one label that is not UTF-8, so paths are
 * percent-encoded. */
static void encode(const char *prefix,
                   ProtobufCBinaryData path,
                   struct label_text *ret_label)
{
    char *end = stpcpy(ret_label->text, prefix);

    for (size_t i = 0; i < path.len && i < PATH_MAX; i++) {
        uint8_t byte = path.data[i];

        end += snprintf(
            end, 4, byte < ' ' || byte > '~' || byte == '%' ? "%%%02X" : "%c",
            byte);
    }
}

static void write_largest(const Gabion__ListQuotasReply *figures, FILE *page)
{
    static const char name[] = "gabion_directory_bytes";

    metric_begin(page, name, METRIC_GAUGE,
                 "File data below each of the largest directories of the root");
    for (size_t i = 0; figures != NULL && i < figures->n_largest; i++) {
        struct label_text path;

        encode("/", figures->largest[i]->name, &path);
        metric_sample(page, name, &(struct metric_label){ "path", path.text },
                      1, (double)figures->largest[i]->bytes);
    }
}

static void write_quota(const Gabion__Quota *quota,
                        const char *name,
                        size_t column,
                        FILE *page)
{
    const uint64_t values[] = { quota->bytes, quota->files, quota->bytes_max,
                                quota->files_max };
    struct label_text path;
    char id[24];
    const struct metric_label labels[] = { { "kind",
                                             quota_kind_name(quota->kind) },
                                           { "id", id },
                                           { "path", path.text } };

    (void)snprintf(id, sizeof id, "%" PRIu64, quota->id);
    encode("", quota->path, &path);
    if (column < 2 || values[column] != 0) {
        metric_sample(page, name, labels, 3, (double)values[column]);
    }
}

void quota_metrics_write(const Gabion__ListQuotasReply *figures, FILE *page)
{
    static const char *const columns[][2] = {
        { "gabion_quota_used_bytes", "File data that counts towards a quota" },
        { "gabion_quota_used_files", "Inodes that count towards a quota" },
        { "gabion_quota_limit_bytes", "A quota's limit on file data" },
        { "gabion_quota_limit_files", "A quota's limit on inodes" },
    };

    write_largest(figures, page);
    for (size_t i = 0; i < sizeof columns / sizeof *columns; i++) {
        metric_begin(page, columns[i][0], METRIC_GAUGE, columns[i][1]);
        for (size_t j = 0; figures != NULL && j < figures->n_quota; j++) {
            write_quota(figures->quota[j], columns[i][0], i, page);
        }
    }
}
