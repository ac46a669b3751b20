#include "gateway/multipart/part.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/encoding.h"

#include "client/annotation/record.h"
#include "gateway/bucket/dir_scan.h"
#include "gateway/protocol/encoding.h"
#include "gateway/store/content.h"

#define NAME_FORMAT "%05u"
constexpr unsigned NAME_SIZE = 11;

static struct part describe(uint32_t number,
                            const struct fs_info *info,
                            const Gabion__S3__Content *content)
{
    struct part part = {
        .number = number,
        .ino = info->ino,
        .content_version = info->content_version,
        .mtime_ns = info->mtime_ns,
        .size = info->size,
        .checksum = content_checksum(content),
    };

    memcpy(part.md5, content->md5.data, DIGEST_MD5_SIZE);
    return part;
}

/* Returns false if the entry is not an intact part. */
static bool decode(struct arena *arena,
                   const struct fs_list_entry *entry,
                   struct part *ret_part)
{
    const struct fs_info *info = &entry->info;
    Gabion__S3__Annotation *annotation;
    uint64_t number;

    if (!S_ISREG(info->mode) || strlen(entry->name) != 5 ||
        !decimal_parse(entry->name, PART_NUMBER_MAX, &number) ||
        annotation_decode(arena, info->annotation, &annotation) != 0 ||
        annotation->object == nullptr ||
        !record_is_intact(annotation->object, info->content_version) ||
        annotation->object->content->md5.len != DIGEST_MD5_SIZE) {
        return false;
    }
    *ret_part = describe((uint32_t)number, info, annotation->object->content);
    return true;
}

int part_read_list(struct arena *arena,
                   struct client *client,
                   const struct upload *upload,
                   uint32_t after,
                   uint32_t n_max,
                   struct part_list *ret_list)
{
    struct dir_scan scan = { .client = client, .directory = upload->info.ino };
    const struct fs_list_entry *entry;
    struct arena scratch = { 0 };
    char from[NAME_SIZE];

    *ret_list = (struct part_list){ ARENA_NEW(arena, struct part, n_max), 0 };
    if (after >= PART_NUMBER_MAX) {
        return 0;
    }
    snprintf(from, sizeof from, NAME_FORMAT, after + 1);
    dir_scan_seek(&scan, from);
    while (ret_list->n_parts < n_max &&
           (entry = dir_scan_next(&scan)) != nullptr) {
        if (decode(&scratch, entry, &ret_list->parts[ret_list->n_parts])) {
            ret_list->n_parts++;
        }
        arena_close(&scratch);
    }
    return dir_scan_close(&scan, 0);
}

enum s3_error part_publish(struct s3_request *request,
                           const struct upload *upload,
                           uint32_t number,
                           const struct put *put,
                           struct part *ret_part)
{
    struct arena *arena = request->arena;
    Gabion__S3__Annotation *annotation = annotation_new(arena);
    struct fs_name name = {
        upload->info.ino,
        arena_printf(arena, NAME_FORMAT, number),
    };
    struct fs_condition any = { .kind = FS_IF_ANY };
    struct fs_properties properties = {
        .mode = 0600,
        .uid = upload->info.uid,
        .gid = upload->info.gid,
    };
    struct fs_info info;
    struct quota_charge *charge;
    enum s3_error error =
        put_charge(request, put, fs_draft_size(put->draft), &charge);
    int rc;

    if (error != S3_OK) {
        return error;
    }
    annotation->object = put->record;
    properties.annotation = annotation_encode(arena, annotation);
    rc = fs_draft_publish(put->draft, name, any, &properties, &info);
    fs_whole_end_charge(charge);
    *ret_part = describe(number, &info, put->record->content);
    return upload_error(request, rc);
}

const char *part_etag(struct arena *arena, const struct part *part)
{
    char hex[ENCODING_HEX_SIZE(DIGEST_MD5_SIZE)];

    encoding_to_hex(part->md5, DIGEST_MD5_SIZE, hex);
    return arena_printf(arena, "\"%s\"", hex);
}
