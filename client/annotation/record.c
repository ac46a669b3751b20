#include "client/annotation/record.h"

#include <string.h>

#define USER_PREFIX "x-amz-meta-"

bool record_is_intact(const Gabion__S3__Object *record,
                      uint64_t content_version)
{
    return content_version == (record->content_version != 0
                                   ? record->content_version
                                   : RECORD_PUBLISHED_VERSION);
}

struct record_bytes record_origin(const Gabion__S3__Object *record,
                                  struct record_bytes file)
{
    if (record->original_version != 0 &&
        record_is_intact(record, file.content_version)) {
        return (struct record_bytes){ record->original_ino,
                                      record->original_version };
    }
    return file;
}

void record_drop_content_headers(Gabion__S3__Object *record)
{
    size_t n_kept = 0;

    for (size_t i = 0; i < record->n_headers; i++) {
        const char *name = record->headers[i]->name;

        if (strncmp(name, USER_PREFIX, strlen(USER_PREFIX)) != 0 &&
            strcmp(name, "content-encoding") != 0) {
            record->headers[n_kept++] = record->headers[i];
        }
    }
    record->n_headers = n_kept;
}

void record_renew(Gabion__S3__Object *record, struct record_bytes file)
{
    record->original_version = record_origin(record, file).content_version;
    if (!record_is_intact(record, file.content_version)) {
        record_drop_content_headers(record);
        record->content = nullptr;
        record->version = 0;
        record->key_hash = 0;
        record->is_delete_marker = false;
        record->replaces_null = false;
        record->original_ino = 0;
    }
    if (record->original_ino == 0) {
        record->original_ino = file.ino;
    }
    record->content_version = file.content_version;
}
