/* ListBuckets. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "gateway/access/access.h"
#include "gateway/access/sharing.h"
#include "gateway/auth/users.h"
#include "gateway/bucket/dir_scan.h"
#include "gateway/bucket/handlers.h"
#include "gateway/bucket/location.h"
#include "gateway/bucket/page.h"
#include "gateway/protocol/reply.h"

constexpr unsigned N_BUCKETS_MAX = 10000;

struct bucket_list {
    struct s3_request *request; /* borrowed */
    const char *region;         /* borrowed: only buckets in this; or NULL */
    uint64_t n_left;            /* that fit the page */
    bool lists_all;             /* see access_lists_all_buckets() */
    struct xml_writer xml;
    const char *next; /* in the arena: the first bucket that does not fit */
};

static enum s3_error add_bucket(struct bucket_list *list, const char *name)
{
    struct s3_request *request = list->request;
    struct bucket *bucket;
    const char *region;
    enum s3_error error =
        bucket_load(request, arena_strdup(request->arena, name), &bucket);

    if (error != S3_OK) {
        return error == S3_NO_SUCH_BUCKET ? S3_OK : error;
    }
    region = location_region(request, bucket);
    if (!((list->lists_all && access_lists_bucket(request, bucket)) ||
          sharing_includes(request, bucket)) ||
        (list->region != nullptr && strcmp(list->region, region) != 0)) {
        return S3_OK;
    }
    if (list->n_left == 0) {
        list->next = bucket->name;
        return S3_OK;
    }
    list->n_left--;
    xml_open(&list->xml, "Bucket");
    xml_add(&list->xml, "Name", name);
    xml_add_date(&list->xml, "CreationDate", bucket_created_ns(bucket));
    xml_add(&list->xml, "BucketRegion", region);
    xml_close(&list->xml);
    return S3_OK;
}

static enum s3_error add_buckets(struct bucket_list *list, const char *from)
{
    struct s3_request *request = list->request;
    struct dir_scan scan = {
        .client = request->store->client,
        .prefix = s3_param(request, "prefix"),
    };
    const struct fs_list_entry *entry;
    enum s3_error error = S3_OK;
    int rc = store_find_root(request->store, &scan.directory);

    if (rc != 0) {
        return rc == -ENOENT ? S3_OK : s3_fail_errno(request, rc);
    }
    dir_scan_seek(&scan, from);
    while (error == S3_OK && list->next == nullptr &&
           (entry = dir_scan_next(&scan)) != nullptr) {
        if (S_ISDIR(entry->info.mode) && xml_can_express(entry->name)) {
            error = add_bucket(list, entry->name);
        }
    }
    rc = dir_scan_close(&scan, 0);
    return rc != 0 && rc != -ENOENT ? s3_fail_errno(request, rc) : error;
}

enum s3_error handle_list_buckets(struct s3_request *request)
{
    struct bucket_list list = {
        .request = request,
        .region = s3_param(request, "bucket-region"),
        .n_left = N_BUCKETS_MAX,
        .lists_all = access_lists_all_buckets(request),
    };
    const char *from;
    enum s3_error error =
        s3_param_number(request, "max-buckets", N_BUCKETS_MAX, &list.n_left);

    if (error != S3_OK || list.n_left == 0) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "max-buckets must be from 1 to %u.", N_BUCKETS_MAX);
    }
    error = page_parse_token(request, &from);
    if (error != S3_OK) {
        return error;
    }

    xml_begin(&list.xml, request->arena, "ListAllMyBucketsResult");
    access_write_owner(&list.xml, "Owner", request->user->name);
    xml_open(&list.xml, "Buckets");
    error = add_buckets(&list, from);
    if (error != S3_OK) {
        return error;
    }
    xml_close(&list.xml);
    xml_add(&list.xml, "Prefix", s3_param(request, "prefix"));
    page_add_token(&list.xml, "ContinuationToken", list.next);
    return s3_reply_xml(request, &list.xml);
}
