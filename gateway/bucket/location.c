#include "gateway/bucket/location.h"

#include <string.h>

#include "gateway/auth/payload.h"
#include "gateway/bucket/handlers.h"
#include "gateway/object/tags.h"
#include "gateway/protocol/reply.h"
#include "gateway/protocol/xml_schema.h"

constexpr unsigned CONFIGURATION_SIZE_MAX = 64u << 10;
constexpr unsigned REGION_SIZE_MAX = 63;

#define REGION_CHARACTERS \
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"

static bool is_accepted(const struct s3_request *request, const char *region)
{
    size_t size = strlen(region);

    return size == 0 || strcmp(region, request->region) == 0 ||
           (strcmp(request->region, LOCATION_DEFAULT) == 0 &&
            size <= REGION_SIZE_MAX &&
            strspn(region, REGION_CHARACTERS) == size);
}

static enum s3_error parse_element(struct s3_request *request,
                                   const struct xml_node *node,
                                   Gabion__S3__Bucket *settings)
{
    enum s3_error error = S3_OK;
    struct tags tags;

    if (strcmp(node->name, "LocationConstraint") == 0) {
        settings->location = arena_strdup(request->arena, node->text);
    } else if (strcmp(node->name, "Tags") == 0) {
        error = tags_parse_set(request, node, TAGS_PER_BUCKET_MAX, &tags);
        settings->tags = tags.pairs;
        settings->n_tags = tags.n_pairs;
    } else if (node->children != nullptr) {
        error = s3_fail(request, S3_NOT_IMPLEMENTED,
                        "CreateBucket does not support the element %s.",
                        node->name);
    }
    return error;
}

enum s3_error location_read(struct s3_request *request,
                            Gabion__S3__Bucket *settings)
{
    const struct xml_node *root;
    const char *body;
    size_t size;
    enum s3_error error =
        payload_read_all(request, CONFIGURATION_SIZE_MAX, &body, &size);

    if (error != S3_OK || size == 0) {
        return error;
    }
    root = xml_parse(request->arena, body, size, "CreateBucketConfiguration");
    error = xml_schema_check(request, root);
    if (error != S3_OK) {
        return error;
    }
    for (const struct xml_node *node = root->children; node != nullptr;
         node = node->next) {
        error = parse_element(request, node, settings);
        if (error != S3_OK) {
            return error;
        }
    }
    if (!is_accepted(request, settings->location)) {
        return s3_fail(request, S3_INVALID_LOCATION_CONSTRAINT,
                       "The location '%s' is not valid in the region %s.",
                       settings->location, request->region);
    }
    return S3_OK;
}

const char *location_region(const struct s3_request *request,
                            const struct bucket *bucket)
{
    const char *location = bucket->settings->location;

    return location[0] != '\0' ? location : request->region;
}

enum s3_error handle_get_bucket_location(struct s3_request *request)
{
    const char *region = location_region(request, request->bucket);
    struct xml_writer xml;

    xml_begin(&xml, request->arena, "LocationConstraint");
    if (strcmp(region, LOCATION_DEFAULT) != 0) {
        xml_add_text(&xml, region);
    }
    return s3_reply_xml(request, &xml);
}

enum s3_error handle_head_bucket(struct s3_request *request)
{
    http_set_header(request->http, "x-amz-bucket-region",
                    location_region(request, request->bucket));
    return s3_reply_empty(request, 200);
}
