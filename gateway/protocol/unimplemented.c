#include "gateway/protocol/unimplemented.h"

#include <string.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))

/* Settings of a bucket, whose operations are named by a verb and this noun. */
static const struct {
    const char *subresource;
    const char *noun;
    bool has_ids; /* a GET without the parameter "id" lists them */
} settings[] = {
    { "abac", "BucketAbac", false },
    { "accelerate", "BucketAccelerateConfiguration", false },
    { "analytics", "BucketAnalyticsConfiguration", true },
    { "intelligent-tiering", "BucketIntelligentTieringConfiguration", true },
    { "inventory", "BucketInventoryConfiguration", true },
    { "logging", "BucketLogging", false },
    { "metadataConfiguration", "BucketMetadataConfiguration", false },
    { "metadataTable", "BucketMetadataTableConfiguration", false },
    { "metrics", "BucketMetricsConfiguration", true },
    { "replication", "BucketReplication", false },
    { "requestPayment", "BucketRequestPayment", false },
    { "website", "BucketWebsite", false },
};

static const struct {
    const char *method;
    const char *verb;
} verbs[] = {
    { "GET", "Get" },
    { "PUT", "Put" },
    { "POST", "Create" },
    { "DELETE", "Delete" },
};

static const struct {
    const char *method;
    const char *subresource;
    const char *name;
} others[] = {
    { "GET", "session", "CreateSession" },
    { "GET", "torrent", "GetObjectTorrent" },
    { "POST", "select", "SelectObjectContent" },
    { "PUT", "encryption", "UpdateObjectEncryption" },
    { "PUT", "metadataInventoryTable",
      "UpdateBucketMetadataInventoryTableConfiguration" },
    { "PUT", "metadataJournalTable",
      "UpdateBucketMetadataJournalTableConfiguration" },
    { "PUT", "renameObject", "RenameObject" },
};

static const char *name_for_setting(const struct s3_request *request,
                                    const char *noun,
                                    bool has_ids)
{
    const char *method = request->http->method;

    if (has_ids && strcmp(method, "GET") == 0 &&
        s3_param(request, "id") == nullptr) {
        return arena_printf(request->arena, "List%ss", noun);
    }
    for (size_t i = 0; i < COUNT(verbs); i++) {
        if (strcmp(method, verbs[i].method) == 0) {
            return arena_printf(request->arena, "%s%s", verbs[i].verb, noun);
        }
    }
    return nullptr;
}

const char *unimplemented_name(const struct s3_request *request)
{
    for (size_t i = 0; i < COUNT(others); i++) {
        if (strcmp(request->http->method, others[i].method) == 0 &&
            s3_param(request, others[i].subresource) != nullptr) {
            return others[i].name;
        }
    }
    for (size_t i = 0; i < COUNT(settings) && request->key == nullptr; i++) {
        if (s3_param(request, settings[i].subresource) != nullptr) {
            return name_for_setting(request, settings[i].noun,
                                    settings[i].has_ids);
        }
    }
    return nullptr;
}
