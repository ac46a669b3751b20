#include "ctl/status/space_use.h"

#include "cli/output/usage_text.h"
#include "common/sorted.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"

constexpr int TIMEOUT_MS = 2000;

DEFINE_ORDER(fullest_first,
             Gabion__Quota *,
             quota,
             -quota_used_share(*quota),
             quota_key((*quota)->kind, (*quota)->id));

struct space_use space_use_query(struct rpc_client *rpc,
                                 const struct cluster_status *status)
{
    struct usage_client client = { .rpc = rpc,
                                   .map = status->map,
                                   .timeout_ms = TIMEOUT_MS };
    struct space_use use = { 0 };

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct replica_status *best =
            status_newest_replica(&status->shards[i]);

        use.snapshot_size += best->snapshot_size;
        use.trash_size += best->trash_size;
    }
    if (status->shards[0].leader != nullptr) {
        client.leaders[0] = status->shards[0].leader->node;
        if (usage_client_list_quotas(&client, false, &use.figures) != 0) {
            use.figures = nullptr;
        } else {
            SORT(use.figures->quota, use.figures->n_quota, fullest_first);
        }
    }
    return use;
}

void space_use_close(struct space_use *use)
{
    gabion__list_quotas_reply__free_unpacked(use->figures, nullptr);
    use->figures = nullptr;
}

static struct usage_name path_of(const Gabion__DirectoryUsage *directory)
{
    struct usage_name path;

    (void)snprintf(path.text, sizeof path.text, "/%.*s",
                   (int)directory->name.len,
                   (const char *)directory->name.data);
    return path;
}

json_t *space_use_largest(const struct space_use *use)
{
    const Gabion__ListQuotasReply *figures = use->figures;
    json_t *largest = json_array();

    for (size_t i = 0; figures != nullptr && i < figures->n_largest; i++) {
        const Gabion__DirectoryUsage *directory = figures->largest[i];

        json_append(&largest, usage_directory_json(
                                  path_of(directory).text,
                                  (struct quota_amount){ directory->bytes,
                                                         directory->files }));
    }
    return largest;
}

json_t *space_use_quotas(const struct space_use *use,
                         double share_min,
                         size_t n_max)
{
    size_t n = use->figures != nullptr ? use->figures->n_quota : 0;
    json_t *quotas = json_array();

    for (size_t i = 0; i < n && i < n_max; i++) {
        const Gabion__Quota *quota = use->figures->quota[i];

        if (quota_used_share(quota) >= share_min) {
            json_append(&quotas,
                        usage_quota_json(quota, usage_quota_name(quota).text));
        }
    }
    return quotas;
}

void space_use_put(const struct space_use *use, json_t **object)
{
    json_put(object, "snapshots", json_uint(use->snapshot_size));
    json_put(object, "trash", json_uint(use->trash_size));
    json_put(object, "largest_directories", space_use_largest(use));
    json_put(object, "nearly_full_quotas",
             space_use_quotas(use, QUOTA_WARNING_SHARE, SIZE_MAX));
}

static void print_figures(const Gabion__ListQuotasReply *figures, FILE *file)
{
    const char *heading = "\nQuotas that are nearly used up:\n";

    for (size_t i = 0; i < figures->n_largest && figures->largest[i]->bytes > 0;
         i++) {
        (void)fprintf(file, "%s%10s  ",
                      i == 0 ? "\nLargest directories:\n" : "",
                      size_text(figures->largest[i]->bytes).text);
        path_print(path_of(figures->largest[i]).text, file);
        (void)fputc('\n', file);
    }
    for (size_t i = 0; i < figures->n_quota; i++) {
        const Gabion__Quota *quota = figures->quota[i];

        if (quota_used_share(quota) >= QUOTA_WARNING_SHARE) {
            (void)fprintf(file, "%s%10s  %s ", heading,
                          percent_text(quota_used_share(quota)).text,
                          quota_kind_name(quota->kind));
            path_print(usage_quota_name(quota).text, file);
            (void)fputc('\n', file);
            heading = "";
        }
    }
}

void space_use_print(const struct space_use *use, FILE *file)
{
    if (use->snapshot_size > 0) {
        (void)fprintf(file,
                      "%s of file data is kept by snapshots, but live files "
                      "may share it: "
                      "gabion snapshot list shows what deleting them frees\n",
                      size_text(use->snapshot_size).text);
    }
    if (use->trash_size > 0) {
        (void)fprintf(
            file, "%s of file data is in the trash: see gabion trash list\n",
            size_text(use->trash_size).text);
    }
    if (use->figures != nullptr) {
        print_figures(use->figures, file);
    }
}
