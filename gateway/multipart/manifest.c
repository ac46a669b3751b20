#include "gateway/multipart/manifest.h"

#include <inttypes.h>
#include <string.h>

#include "common/encoding.h"

#include "gateway/http/text.h"
#include "gateway/protocol/encoding.h"

#define SPACE " \t\r\n"

/* The text of a child without the surrounding bytes that are in `ignored`, or
 * NULL. */
static const char *trimmed_text(struct arena *arena,
                                const struct xml_node *parent,
                                const char *name,
                                const char *ignored)
{
    const char *text = xml_child_text(parent, name);

    return text != nullptr ? text_trim(arena, text, ignored) : nullptr;
}

/* Returns false if a checksum is malformed, or there are several. */
static bool parse_checksum(struct arena *arena,
                           const struct xml_node *part,
                           struct s3_checksum *checksum)
{
    for (enum s3_checksum_algorithm algorithm = S3_CHECKSUM_NONE + 1;
         algorithm < N_S3_CHECKSUM_ALGORITHMS; algorithm++) {
        const char *text =
            trimmed_text(arena, part, s3_checksum_element(algorithm), SPACE);

        if (text != nullptr && text[0] != '\0' &&
            (checksum->algorithm != S3_CHECKSUM_NONE ||
             s3_checksum_parse(algorithm, text, checksum) != 0)) {
            return false;
        }
    }
    return true;
}

static bool parse_entry(struct arena *arena,
                        const struct xml_node *part,
                        struct manifest_entry *ret_entry)
{
    const char *number_text = trimmed_text(arena, part, "PartNumber", SPACE);
    const char *etag = trimmed_text(arena, part, "ETag", SPACE "\"");
    uint64_t number;

    if (number_text == nullptr || etag == nullptr ||
        !decimal_parse(number_text, INT32_MAX, &number)) {
        return false;
    }
    *ret_entry = (struct manifest_entry){ .number = (uint32_t)number };
    ret_entry->is_unmatchable =
        encoding_from_hex(etag, DIGEST_MD5_SIZE, ret_entry->md5) != 0 ||
        !parse_checksum(arena, part, &ret_entry->checksum);
    return true;
}

/* Returns false if the entry is out of order. */
static bool add_entry(struct manifest *manifest,
                      const struct manifest_entry *entry)
{
    if (manifest->n_entries > 0) {
        struct manifest_entry *last =
            &manifest->entries[manifest->n_entries - 1];

        if (entry->number == last->number &&
            memcmp(entry->md5, last->md5, DIGEST_MD5_SIZE) != 0) {
            *last = *entry;
            return true;
        }
        if (entry->number <= last->number) {
            return false;
        }
    }
    manifest->entries[manifest->n_entries++] = *entry;
    return true;
}

enum s3_error manifest_parse(struct s3_request *request,
                             const struct xml_node *root,
                             struct manifest *ret_manifest)
{
    size_t n_parts = xml_count(root, "Part");

    if (n_parts == 0 || n_parts > PART_NUMBER_MAX) {
        return s3_fail(request, S3_MALFORMED_XML,
                       "An upload must have 1 to %u parts, not %zu.",
                       PART_NUMBER_MAX, n_parts);
    }
    *ret_manifest = (struct manifest){
        .entries = ARENA_NEW(request->arena, struct manifest_entry, n_parts),
    };
    for (const struct xml_node *part = xml_child(root, "Part"); part != nullptr;
         part = xml_next(part)) {
        struct manifest_entry entry;

        if (!parse_entry(request->arena, part, &entry)) {
            return s3_fail(request, S3_MALFORMED_XML,
                           "Each Part needs a PartNumber and an ETag.");
        }
        if (!add_entry(ret_manifest, &entry)) {
            return S3_INVALID_PART_ORDER;
        }
    }
    return S3_OK;
}

static bool matches(const struct manifest_entry *entry, const struct part *part)
{
    return !entry->is_unmatchable &&
           memcmp(entry->md5, part->md5, DIGEST_MD5_SIZE) == 0 &&
           (entry->checksum.algorithm == S3_CHECKSUM_NONE ||
            s3_checksum_is_equal(&entry->checksum, &part->checksum));
}

enum s3_error manifest_select(struct s3_request *request,
                              const struct manifest *manifest,
                              struct part_list *list)
{
    size_t index = 0;

    for (size_t i = 0; i < manifest->n_entries; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];

        while (index < list->n_parts &&
               list->parts[index].number < entry->number) {
            index++;
        }
        if (index == list->n_parts ||
            list->parts[index].number != entry->number) {
            return s3_fail(request, S3_INVALID_PART,
                           "Part %u has not been uploaded.", entry->number);
        }
        if (!matches(entry, &list->parts[index])) {
            return s3_fail(request, S3_INVALID_PART,
                           "Part %u has another ETag or checksum.",
                           entry->number);
        }
        list->parts[i] = list->parts[index++];
    }
    list->n_parts = manifest->n_entries;
    for (size_t i = 0; i + 1 < list->n_parts; i++) {
        if (list->parts[i].size < PART_SIZE_MIN) {
            return s3_fail(request, S3_ENTITY_TOO_SMALL,
                           "Part %u has %" PRIu64 " bytes, but only the last "
                           "part may have less than 5 MiB.",
                           list->parts[i].number, list->parts[i].size);
        }
    }
    return S3_OK;
}

int manifest_md5(const struct manifest *manifest,
                 uint8_t ret_md5[DIGEST_MD5_SIZE])
{
    struct digest *digest;
    int rc = digest_new(DIGEST_MD5, &digest);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < manifest->n_entries; i++) {
        digest_update(digest, manifest->entries[i].md5, DIGEST_MD5_SIZE);
    }
    rc = digest_finish(digest, ret_md5);
    digest_free(digest);
    return rc;
}
