/* Every local user can read the metrics, so they name directories by their
 * inode numbers, as a mount shows them. */
#include "storaged/meta/usage/quota_metrics.h"

#include <inttypes.h>

#include "cluster/meta/ino.h"
#include "cluster/usage/quota.h"
#include "common/metrics.h"

static void write_largest(const Gabion__ListQuotasReply *figures, FILE *page)
{
    static const char name[] = "gabion_directory_bytes";

    metric_begin(page, name, METRIC_GAUGE,
                 "File data below each of the largest directories of the root");
    for (size_t i = 0; figures != nullptr && i < figures->n_largest; i++) {
        char id[24];

        (void)snprintf(id, sizeof id, "%" PRIu64,
                       ino_to_st_ino(figures->largest[i]->ino));
        metric_sample(page, name, &(struct metric_label){ "id", id }, 1,
                      (double)figures->largest[i]->bytes);
    }
}

static void write_quota(const Gabion__Quota *quota,
                        const char *name,
                        size_t column,
                        FILE *page)
{
    const uint64_t values[] = { quota->bytes, quota->files, quota->bytes_max,
                                quota->files_max };
    char id[24];
    const struct metric_label labels[] = {
        { "kind", quota_kind_name(quota->kind) }, { "id", id }
    };

    (void)snprintf(id, sizeof id, "%" PRIu64,
                   quota->kind == GABION__QUOTA_KIND__QUOTA_DIRECTORY
                       ? ino_to_st_ino(quota->id)
                       : quota->id);
    if (column < 2 || values[column] != 0) {
        metric_sample(page, name, labels, 2, (double)values[column]);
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
        for (size_t j = 0; figures != nullptr && j < figures->n_quota; j++) {
            write_quota(figures->quota[j], columns[i][0], i, page);
        }
    }
}
