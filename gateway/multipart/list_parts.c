/* ListParts. */
#include "gateway/bucket/page.h"
#include "gateway/multipart/handlers.h"
#include "gateway/multipart/part.h"
#include "gateway/object/metadata.h"
#include "gateway/protocol/reply.h"

static void add_part(struct xml_writer *xml, const struct part *part)
{
    xml_open(xml, "Part");
    xml_add_number(xml, "PartNumber", part->number);
    xml_add_date(xml, "LastModified", part->mtime_ns);
    xml_add(xml, "ETag", part_etag(xml->text.arena, part));
    xml_add_number(xml, "Size", part->size);
    metadata_write_checksum(xml, &part->checksum);
    xml_close(xml);
}

/* `list` has one part beyond the limit if the page is truncated. */
static void add_page(struct xml_writer *xml,
                     const struct part_list *list,
                     uint32_t limit)
{
    size_t n_parts = list->n_parts < limit ? list->n_parts : limit;

    xml_add_number(xml, "NextPartNumberMarker",
                   n_parts > 0 ? list->parts[n_parts - 1].number : 0);
    xml_add_number(xml, "MaxParts", limit);
    xml_add_bool(xml, "IsTruncated", limit > 0 && list->n_parts > limit);
    for (size_t i = 0; i < n_parts; i++) {
        add_part(xml, &list->parts[i]);
    }
}

enum s3_error handle_list_parts(struct s3_request *request)
{
    char id[UPLOAD_ID_TEXT_SIZE];
    struct upload upload;
    struct part_list list;
    struct xml_writer xml;
    uint64_t after = 0;
    uint32_t limit;
    enum s3_error error = page_parse_limit(request, "max-parts", &limit);
    int rc;

    if (error == S3_OK &&
        page_param(request, "part-number-marker")[0] != '\0') {
        error =
            s3_param_number(request, "part-number-marker", INT32_MAX, &after);
    }
    if (error == S3_OK) {
        error = upload_find(request, &upload);
    }
    if (error != S3_OK) {
        return error;
    }
    rc = part_read_list(request->arena, request->store->client, &upload,
                        (uint32_t)after, limit + 1, &list);
    if (rc != 0) {
        return upload_error(request, rc);
    }

    upload_id_format(upload.id, id);
    xml_begin(&xml, request->arena, "ListPartsResult");
    xml_add(&xml, "Bucket", request->bucket->name);
    xml_add(&xml, "Key", request->key);
    xml_add(&xml, "UploadId", id);
    upload_add_xml(&xml, request, &upload);
    xml_add_number(&xml, "PartNumberMarker", after);
    add_page(&xml, &list, limit);
    return s3_reply_xml(request, &xml);
}
