/* ListObjects and ListObjectsV2. */
#include <string.h>
#include <strings.h>

#include "gateway/bucket/handlers.h"
#include "gateway/bucket/key_page.h"
#include "gateway/bucket/object_xml.h"
#include "gateway/protocol/reply.h"

static enum s3_error parse_query(struct s3_request *request,
                                 struct key_page_query *ret_query)
{
    struct admission_view *view =
        ARENA_NEW(request->arena, struct admission_view, 1);
    enum s3_error error;

    *view = admission_view_of(request, request->bucket);
    *ret_query = (struct key_page_query){
        .client = request->store->client,
        .root = request->bucket->info.ino,
        .cost_max = KEY_PAGE_COST_MAX,
        .view = view,
    };
    error = page_parse_query(request, "max-keys", &ret_query->page);
    if (error != S3_OK) {
        return error;
    }
    /* An extension of Ceph, which an ordered listing satisfies. */
    if (strcmp(page_param(request, "allow-unordered"), "true") == 0 &&
        ret_query->page.delimiter[0] != '\0') {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "allow-unordered cannot be used with a delimiter.");
    }
    return S3_OK;
}

static void begin_result(struct xml_writer *xml,
                         const struct s3_request *request,
                         const struct page_query *query,
                         const struct key_page *page)
{
    xml_begin(xml, request->arena, "ListBucketResult");
    xml_add(xml, "Name", request->bucket->name);
    page_add_query(xml, query, "MaxKeys");
    xml_add_bool(xml, "IsTruncated", page->last != nullptr);
}

static void add_items(struct object_xml *out, const struct key_page *page)
{
    for (size_t i = 0; i < page->n_items; i++) {
        const struct key_item *item = &page->items[i];

        if (!item->is_common_prefix) {
            xml_open(out->xml, "Contents");
            object_xml_add(out, item->key, &item->object);
            xml_close(out->xml);
        }
    }
    for (size_t i = 0; i < page->n_items; i++) {
        if (page->items[i].is_common_prefix) {
            page_add_common_prefix(out->xml, out->query, page->items[i].key);
        }
    }
}

/* The AWS SDK for Java decodes the prefix of version 1, and that for Python
 * does not. A prefix that decoding leaves unchanged suits both if it is not
 * encoded. */
static void add_v1_prefix(struct xml_writer *xml,
                          const struct page_query *query)
{
    if (strpbrk(query->prefix, "+%") == nullptr &&
        xml_can_express(query->prefix)) {
        xml_add(xml, "Prefix", query->prefix);
    } else {
        page_add_key(xml, query, "Prefix", query->prefix);
    }
}

enum s3_error handle_list_objects(struct s3_request *request)
{
    const char *marker = page_param(request, "marker");
    struct key_page_query query;
    struct key_page page;
    struct xml_writer xml;
    struct object_xml out = {
        .request = request,
        .xml = &xml,
        .query = &query.page,
        .has_owners = true,
    };
    enum s3_error error = parse_query(request, &query);
    int rc;

    if (error != S3_OK) {
        return error;
    }
    query.from = page_after_marker(request->arena, &query.page, marker);
    query.needs_marker = true;
    rc = key_page_read(request->arena, &query, &page);
    if (rc != 0) {
        return s3_fail_errno(request, rc);
    }

    begin_result(&xml, request, &query.page, &page);
    add_v1_prefix(&xml, &query.page);
    page_add_key(&xml, &query.page, "Marker", marker);
    page_add_key(&xml, &query.page, "NextMarker", page.last);
    add_items(&out, &page);
    return s3_reply_xml(request, &xml);
}

enum s3_error handle_list_objects_v2(struct s3_request *request)
{
    const char *token = s3_param(request, "continuation-token");
    const char *start = s3_param(request, "start-after");
    struct key_page_query query;
    struct key_page page;
    struct xml_writer xml;
    struct object_xml out = {
        .request = request,
        .xml = &xml,
        .query = &query.page,
        .has_owners =
            strcasecmp(page_param(request, "fetch-owner"), "true") == 0,
    };
    enum s3_error error = parse_query(request, &query);
    int rc;

    if (error == S3_OK) {
        error = page_parse_token(request, &query.from);
    }
    if (error != S3_OK) {
        return error;
    }
    if (query.from[0] == '\0' && start != nullptr) {
        query.from = page_after_marker(request->arena, &query.page, start);
    }
    rc = key_page_read(request->arena, &query, &page);
    if (rc != 0) {
        return s3_fail_errno(request, rc);
    }

    begin_result(&xml, request, &query.page, &page);
    page_add_key(&xml, &query.page, "Prefix", query.page.prefix);
    page_add_key(&xml, &query.page, "StartAfter", start);
    xml_add_number(&xml, "KeyCount", page.n_items);
    xml_add(&xml, "ContinuationToken", token);
    page_add_token(&xml, "NextContinuationToken", page.next);
    add_items(&out, &page);
    return s3_reply_xml(request, &xml);
}
