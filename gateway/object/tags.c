#include "gateway/object/tags.h"

#include <string.h>
#include <strings.h>

#include "common/sorted.h"
#include "common/text/utf8.h"

#include "gateway/protocol/address.h"
#include "gateway/protocol/reply.h"
#include "gateway/protocol/xml_schema.h"

constexpr unsigned KEY_LENGTH_MAX = 128;
constexpr unsigned VALUE_LENGTH_MAX = 256;

#define RESERVED_PREFIX "aws:"

/* Whether `text` is UTF-8 without control characters, and has at most
 * `length_max` characters. */
static bool is_valid_text(const char *text, size_t length_max)
{
    for (size_t length = 0; *text != '\0'; length++) {
        size_t size = utf8_char_size(text);

        if (size == 0 || length == length_max || (unsigned char)*text < ' ') {
            return false;
        }
        text += size;
    }
    return true;
}

DEFINE_ORDER(by_name, Gabion__S3__Pair *, pair, (*pair)->name);

static enum s3_error sort_and_check(struct s3_request *request,
                                    const struct tags *tags)
{
    SORT(tags->pairs, tags->n_pairs, by_name);
    for (size_t i = 0; i < tags->n_pairs; i++) {
        const Gabion__S3__Pair *tag = tags->pairs[i];

        if (tag->name[0] == '\0' || !is_valid_text(tag->name, KEY_LENGTH_MAX) ||
            strncasecmp(tag->name, RESERVED_PREFIX, strlen(RESERVED_PREFIX)) ==
                0) {
            return s3_fail(
                request, S3_INVALID_TAG,
                "A tag's key must have 1 to %u printable characters, "
                "and must not start with \"" RESERVED_PREFIX "\".",
                KEY_LENGTH_MAX);
        }
        if (!is_valid_text(tag->value, VALUE_LENGTH_MAX)) {
            return s3_fail(
                request, S3_INVALID_TAG,
                "A tag's value may have up to %u printable characters.",
                VALUE_LENGTH_MAX);
        }
        if (i > 0 && strcmp(tag->name, tags->pairs[i - 1]->name) == 0) {
            return s3_fail(request, S3_INVALID_TAG,
                           "The tag \"%s\" occurs more than once.", tag->name);
        }
    }
    return S3_OK;
}

static struct tags new_tags(struct arena *arena, size_t n_max)
{
    return (struct tags){ .pairs =
                              ARENA_NEW(arena, Gabion__S3__Pair *, n_max) };
}

static enum s3_error fail_too_many(struct s3_request *request, size_t n_max)
{
    return s3_fail(request, S3_INVALID_TAG, "There may be at most %zu tags.",
                   n_max);
}

enum s3_error tags_parse_set(struct s3_request *request,
                             const struct xml_node *set,
                             size_t n_max,
                             struct tags *ret_tags)
{
    *ret_tags = new_tags(request->arena, n_max);
    if (set == nullptr) {
        return S3_MALFORMED_XML;
    }
    for (const struct xml_node *tag = xml_child(set, "Tag"); tag != nullptr;
         tag = xml_next(tag)) {
        const char *key = xml_child_text(tag, "Key");
        const char *value = xml_child_text(tag, "Value");

        if (key == nullptr || value == nullptr) {
            return S3_MALFORMED_XML;
        }
        if (ret_tags->n_pairs == n_max) {
            return fail_too_many(request, n_max);
        }
        ret_tags->pairs[ret_tags->n_pairs++] =
            annotation_new_pair(request->arena, key, value);
    }
    return sort_and_check(request, ret_tags);
}

enum s3_error tags_parse_xml(struct s3_request *request,
                             const struct xml_node *tagging,
                             size_t n_max,
                             struct tags *ret_tags)
{
    return tags_parse_set(request, xml_child(tagging, "TagSet"), n_max,
                          ret_tags);
}

static enum s3_error parse_query(struct s3_request *request,
                                 const char *text,
                                 struct tags *ret_tags)
{
    *ret_tags = new_tags(request->arena, TAGS_PER_OBJECT_MAX);
    text += strspn(text, "&");
    while (*text != '\0') {
        size_t length = strcspn(text, "&");
        struct s3_param tag;

        if (!address_parse_param(request->arena, text, length, &tag)) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "The header x-amz-tagging must be encoded like the "
                           "query of a URL.");
        }
        if (ret_tags->n_pairs == TAGS_PER_OBJECT_MAX) {
            return fail_too_many(request, TAGS_PER_OBJECT_MAX);
        }
        ret_tags->pairs[ret_tags->n_pairs++] =
            annotation_new_pair(request->arena, tag.name, tag.value);
        text += length;
        text += strspn(text, "&");
    }
    return sort_and_check(request, ret_tags);
}

enum s3_error tags_parse_header(struct s3_request *request,
                                struct tags *ret_tags)
{
    const char *query = s3_header(request, "x-amz-tagging");
    const char *xml = request->operation == S3_OP_POST_OBJECT
                          ? s3_header(request, "tagging")
                          : nullptr;

    *ret_tags = (struct tags){ 0 };
    if (xml != nullptr) {
        const struct xml_node *root =
            xml_parse(request->arena, xml, strlen(xml), "Tagging");
        enum s3_error error = xml_schema_check(request, root);

        return error != S3_OK ? error
                              : tags_parse_xml(request, root,
                                               TAGS_PER_OBJECT_MAX, ret_tags);
    }
    return query != nullptr ? parse_query(request, query, ret_tags) : S3_OK;
}

enum s3_error tags_reply(struct s3_request *request, struct tags tags)
{
    struct xml_writer xml;

    xml_begin(&xml, request->arena, "Tagging");
    xml_open(&xml, "TagSet");
    for (size_t i = 0; i < tags.n_pairs; i++) {
        xml_open(&xml, "Tag");
        xml_add(&xml, "Key", tags.pairs[i]->name);
        xml_add(&xml, "Value", tags.pairs[i]->value);
        xml_close(&xml);
    }
    return s3_reply_xml(request, &xml);
}
