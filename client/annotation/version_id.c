#include "client/annotation/version_id.h"

#include "common/mix64.h"

uint64_t version_id_hash_origin(struct record_bytes origin)
{
    return mix64(mix64(origin.ino) ^ origin.content_version);
}

uint64_t version_id_hash_key(const char *key)
{
    uint64_t hash = 0;

    for (; *key != '\0'; key++) {
        hash = mix64(hash + (unsigned char)*key);
    }
    return hash;
}

struct object_claim version_id_claim(const Gabion__S3__Object *record,
                                     struct record_bytes file,
                                     mode_t mode)
{
    const struct record_bytes origin = record_origin(record, file);
    /* Every upload has a Content-Type. */
    bool is_upload = record->n_headers > 0;
    bool is_old = record->key_hash == 0 &&
                  record->original_version <= RECORD_PUBLISHED_VERSION;

    return (struct object_claim){
        .version = record->version,
        .key_hash = record->key_hash,
        .derived = version_id_hash_origin(origin) | OBJECT_VERSION_DERIVED,
        .is_intact =
            S_ISDIR(mode) || record_is_intact(record, file.content_version),
        .is_delete_marker = record->is_delete_marker,
        .is_old_upload = is_old && is_upload &&
                         origin.content_version == RECORD_PUBLISHED_VERSION,
        .is_old_entry =
            is_old && (mode & VERSION_ID_UNRECORDED) == 0 &&
            (record->version == 0 || (!is_upload && !record->is_delete_marker &&
                                      record->content_version == 0)),
    };
}

uint64_t version_id_at(const struct object_claim *claim,
                       const char *key,
                       enum object_place place)
{
    if (place == OBJECT_IN_HISTORY && claim->is_old_entry) {
        return claim->version;
    }
    if (place == OBJECT_UNVERSIONED) {
        return claim->is_intact ? claim->version : 0;
    }
    if (!claim->is_intact ||
        (claim->is_delete_marker && place == OBJECT_CURRENT)) {
        return claim->derived;
    }
    return claim->version != 0 || claim->is_old_upload ||
                   claim->key_hash == version_id_hash_key(key)
               ? claim->version
               : claim->derived;
}

uint64_t version_id_lowest_position(uint64_t version)
{
    return (version & OBJECT_VERSION_DERIVED) != 0 ? 0 : version;
}
