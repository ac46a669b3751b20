#include "gateway/bucket/page.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "common/encoding.h"

#include "gateway/http/text.h"
#include "gateway/protocol/encoding.h"

const char *page_param(const struct s3_request *request, const char *name)
{
    const char *value = s3_param(request, name);

    return value != nullptr ? value : "";
}

enum s3_error page_parse_limit(struct s3_request *request,
                               const char *name,
                               uint32_t *ret_limit)
{
    uint64_t limit = PAGE_ITEMS_MAX;
    enum s3_error error = S3_OK;

    if (page_param(request, name)[0] != '\0') {
        error = s3_param_number(request, name, INT32_MAX, &limit);
    }
    *ret_limit = (uint32_t)MIN(limit, PAGE_ITEMS_MAX);
    return error;
}

enum s3_error page_parse_query(struct s3_request *request,
                               const char *limit_name,
                               struct page_query *ret_query)
{
    const char *encoding = page_param(request, "encoding-type");

    *ret_query = (struct page_query){
        .prefix = page_param(request, "prefix"),
        .delimiter = page_param(request, "delimiter"),
        .is_url_encoded = strcmp(encoding, "url") == 0,
        .needs_xml_keys = encoding[0] == '\0',
    };
    if (encoding[0] != '\0' && !ret_query->is_url_encoded) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The encoding-type must be 'url', not '%s'.", encoding);
    }
    if (!utf8_is_valid(ret_query->delimiter)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The delimiter is not valid UTF-8.");
    }
    return page_parse_limit(request, limit_name, &ret_query->n_items_max);
}

enum s3_error page_parse_token(struct s3_request *request,
                               const char **ret_from)
{
    const char *token = page_param(request, "continuation-token");
    size_t size = strlen(token) / 2;
    char *from = arena_alloc(request->arena, size + 1);

    if (encoding_from_hex(token, size, (uint8_t *)from) != 0 ||
        strlen(from) != size) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The continuation token is not valid.");
    }
    *ret_from = from;
    return S3_OK;
}

bool page_can_list(const struct page_query *query, const char *key)
{
    return query->needs_xml_keys ? xml_can_express(key) : utf8_is_valid(key);
}

size_t page_common_size(const struct page_query *query, const char *key)
{
    const char *found;

    if (query->delimiter[0] == '\0' || !text_starts_with(key, query->prefix)) {
        return 0;
    }
    found = strstr(key + strlen(query->prefix), query->delimiter);
    return found != nullptr ? (size_t)(found - key) + strlen(query->delimiter)
                            : 0;
}

const char *page_after_key(struct arena *arena, const char *key)
{
    return arena_printf(arena, "%s\1", key);
}

const char *page_after_prefix(struct arena *arena, const char *key, size_t size)
{
    unsigned char *after = (unsigned char *)arena_copy(arena, key, size);

    assert(size > 0 && after[size - 1] != 0xff);
    after[size - 1]++;
    return (const char *)after;
}

const char *page_after_marker(struct arena *arena,
                              const struct page_query *query,
                              const char *marker)
{
    size_t size = page_common_size(query, marker);

    return size > 0 ? page_after_prefix(arena, marker, size)
                    : page_after_key(arena, marker);
}

void page_add_key(struct xml_writer *xml,
                  const struct page_query *query,
                  const char *name,
                  const char *key)
{
    if (key != nullptr && query->is_url_encoded) {
        key = url_encode_path(xml->text.arena, key);
    }
    xml_add(xml, name, key);
}

void page_add_token(struct xml_writer *xml, const char *name, const char *from)
{
    char *token;

    if (from == nullptr) {
        return;
    }
    token = arena_alloc(xml->text.arena, ENCODING_HEX_SIZE(strlen(from)));
    encoding_to_hex(from, strlen(from), token);
    xml_add(xml, name, token);
}

void page_add_common_prefix(struct xml_writer *xml,
                            const struct page_query *query,
                            const char *prefix)
{
    xml_open(xml, "CommonPrefixes");
    page_add_key(xml, query, "Prefix", prefix);
    xml_close(xml);
}

void page_add_query(struct xml_writer *xml,
                    const struct page_query *query,
                    const char *limit_name)
{
    xml_add_number(xml, limit_name, query->n_items_max);
    if (query->delimiter[0] != '\0') {
        page_add_key(xml, query, "Delimiter", query->delimiter);
    }
    if (query->is_url_encoded) {
        xml_add(xml, "EncodingType", "url");
    }
}
