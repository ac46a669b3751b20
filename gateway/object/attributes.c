/* GetObjectAttributes. */
#include <string.h>
#include <sys/param.h>

#include "gateway/access/access.h"
#include "gateway/object/handlers.h"
#include "gateway/object/metadata.h"
#include "gateway/object/precondition.h"
#include "gateway/object/storage_class.h"
#include "gateway/protocol/date.h"
#include "gateway/protocol/encoding.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/content.h"

constexpr unsigned PAGE_PARTS_MAX = 1000;

enum attribute {
    ETAG,
    CHECKSUM,
    PARTS,
    STORAGE_CLASS,
    SIZE,
    N_ATTRIBUTES
};

static const char *const attribute_names[N_ATTRIBUTES] = {
    [ETAG] = "ETag",         [CHECKSUM] = "Checksum",
    [PARTS] = "ObjectParts", [STORAGE_CLASS] = "StorageClass",
    [SIZE] = "ObjectSize",
};

struct query {
    bool wants[N_ATTRIBUTES];
    uint64_t part_marker; /* parts with higher numbers are listed */
    uint64_t n_parts_max;
};

static bool select_attribute(struct query *query,
                             const char *name,
                             size_t length)
{
    for (size_t i = 0; i < N_ATTRIBUTES; i++) {
        if (strlen(attribute_names[i]) == length &&
            memcmp(attribute_names[i], name, length) == 0) {
            query->wants[i] = true;
            return true;
        }
    }
    return false;
}

/* Returns false if the list is empty or has an unknown name. */
static bool select_attributes(struct query *query, const char *list)
{
    do {
        size_t length = strcspn(list, ", \t");

        if (!select_attribute(query, list, length)) {
            return false;
        }
        list += length + strspn(list + length, ", \t");
    } while (*list != '\0');
    return true;
}

static bool parse_number(const struct s3_request *request,
                         const char *name,
                         uint64_t *number)
{
    const char *text = s3_header(request, name);

    return text == nullptr || decimal_parse(text, INT32_MAX, number);
}

static enum s3_error parse_query(struct s3_request *request,
                                 struct query *ret_query)
{
    bool is_valid = false;

    *ret_query = (struct query){ .n_parts_max = PAGE_PARTS_MAX };
    for (size_t i = 0; i < request->n_headers; i++) {
        if (strcmp(request->headers[i].name, "x-amz-object-attributes") == 0) {
            is_valid = select_attributes(ret_query, request->headers[i].value);
            if (!is_valid) {
                break;
            }
        }
    }
    if (!is_valid) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "x-amz-object-attributes must list some of ETag, "
                       "Checksum, ObjectParts, StorageClass and ObjectSize.");
    }
    if (!parse_number(request, "x-amz-max-parts", &ret_query->n_parts_max) ||
        !parse_number(request, "x-amz-part-number-marker",
                      &ret_query->part_marker)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "x-amz-max-parts and x-amz-part-number-marker must be "
                       "numbers.");
    }
    ret_query->n_parts_max = MIN(ret_query->n_parts_max, PAGE_PARTS_MAX);
    return S3_OK;
}

static void write_parts(struct xml_writer *xml,
                        const Gabion__S3__Content *content,
                        const struct query *query)
{
    uint32_t last = (uint32_t)query->part_marker;
    struct content_part part;

    xml_open(xml, "ObjectParts");
    xml_add_number(xml, "PartsCount", content->n_parts);
    xml_add_number(xml, "PartNumberMarker", query->part_marker);
    xml_add_number(xml, "MaxParts", query->n_parts_max);
    while (last < query->part_marker + query->n_parts_max &&
           content_get_part(content, last + 1, &part)) {
        xml_open(xml, "Part");
        xml_add_number(xml, "PartNumber", ++last);
        xml_add_number(xml, "Size", part.size);
        metadata_write_checksum(xml, &part.checksum);
        xml_close(xml);
    }
    xml_add_number(xml, "NextPartNumberMarker", last);
    xml_add_bool(xml, "IsTruncated", last < content->n_parts);
    xml_close(xml);
}

static void write_attributes(struct xml_writer *xml,
                             const struct object *object,
                             const struct query *query)
{
    if (query->wants[ETAG]) {
        /* Only this operation omits the quotes. */
        xml_add(xml, "ETag",
                arena_copy(xml->text.arena, object->etag + 1,
                           strlen(object->etag) - 2));
    }
    if (query->wants[CHECKSUM] &&
        object->checksum.algorithm != S3_CHECKSUM_NONE) {
        xml_open(xml, "Checksum");
        metadata_write_checksum(xml, &object->checksum);
        xml_add(xml, "ChecksumType", metadata_checksum_type(&object->checksum));
        xml_close(xml);
    }
    if (query->wants[PARTS] && object->content->n_parts > 0) {
        write_parts(xml, object->content, query);
    }
    if (query->wants[STORAGE_CLASS]) {
        xml_add(xml, "StorageClass", storage_class_name(object->storage_class));
    }
    if (query->wants[SIZE]) {
        xml_add_number(xml, "ObjectSize", object->size);
    }
}

enum s3_error handle_get_object_attributes(struct s3_request *request)
{
    struct xml_writer xml;
    struct object object;
    struct query query;
    enum s3_error error = parse_query(request, &query);

    if (error != S3_OK) {
        return error;
    }
    error = access_stat_object(request, object_name_of(request), &object);
    if (error != S3_OK) {
        return metadata_reply_missing(request, &object, error);
    }
    error = precondition_check(request, "", &object);
    if (error != S3_OK) {
        return error;
    }
    http_set_header(request->http, "Last-Modified",
                    date_format_http(request->arena, object.mtime_ns));
    metadata_reply_version(request, &object);
    xml_begin(&xml, request->arena, "GetObjectAttributesResponse");
    write_attributes(&xml, &object, &query);
    return s3_reply_xml(request, &xml);
}
