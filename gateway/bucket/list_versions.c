/* ListObjectVersions, which merges a page of the current objects with the
 * history of the bucket. The page is read first, so that a version that is
 * replaced meanwhile is not missed (see gateway/store/history.h). */
#include <errno.h>
#include <string.h>

#include "gateway/bucket/handlers.h"
#include "gateway/bucket/key_page.h"
#include "gateway/bucket/object_xml.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/history.h"

struct version {
    struct key_item item;
    bool is_latest;
};

/* Everything is in the request's arena. */
struct merge {
    struct s3_request *request;
    struct page_query query;
    struct admission_view view;

    /* The two sources. */
    struct key_page currents;
    size_t current_index; /* of the next item of `currents` */
    struct history_cursor *history;
    const struct history_entry *entry; /* the next of `history`, or NULL */

    const char *key;              /* that was taken from either source last */
    const struct object *current; /* the current object of `key`, or NULL */

    /* The result, with room for one version beyond the limit. */
    struct version *versions;
    size_t n_versions;
};

static const struct key_item *peek_current(const struct merge *merge)
{
    return merge->current_index < merge->currents.n_items
               ? &merge->currents.items[merge->current_index]
               : nullptr;
}

static int read_currents(struct merge *merge, const char *from)
{
    struct key_page_query query = {
        .client = merge->request->store->client,
        .root = merge->request->bucket->info.ino,
        .page = merge->query,
        .from = from,
        .cost_max = KEY_PAGE_COST_MAX,
        .needs_marker = true,
        .view = &merge->view,
        .place = object_place_in(merge->request->bucket),
    };

    query.page.n_items_max++; /* the first may be on the previous page */
    return key_page_read(merge->request->arena, &query, &merge->currents);
}

/* Position both sources behind all versions of a key. */
static int start_after_key(struct merge *merge, const char *key)
{
    const char *from =
        page_after_marker(merge->request->arena, &merge->query, key);
    int rc = read_currents(merge, from);

    if (rc == 0) {
        history_seek(merge->history, from);
    }
    return rc;
}

/* Position both sources behind one version of a key. */
static int start_after_version(struct merge *merge,
                               const char *key,
                               const char *version_id)
{
    const struct key_item *first;
    bool is_current_after;
    int rc = read_currents(merge, key);

    if (rc != 0) {
        return rc;
    }
    first = peek_current(merge);
    merge->key = key;
    if (first != nullptr && strcmp(first->key, key) == 0) {
        merge->current = &first->object;
    }
    rc = history_seek_after(merge->history, key, version_id, merge->current,
                            &is_current_after);
    if (rc == 0 && merge->current != nullptr && !is_current_after) {
        merge->current_index++;
    }
    return rc;
}

/* Skip the entries of the history that belong to a common prefix. */
static int skip_history(struct merge *merge, const char *prefix)
{
    size_t size = strlen(prefix);

    if (merge->entry == nullptr ||
        strncmp(merge->entry->key, prefix, size) != 0) {
        return 0;
    }
    history_seek(merge->history,
                 page_after_prefix(merge->request->arena, prefix, size));
    return history_next(merge->history, &merge->entry);
}

static int take_current(struct merge *merge)
{
    const struct key_item *item = peek_current(merge);

    merge->current_index++;
    merge->versions[merge->n_versions++] = (struct version){ *item, true };
    merge->key = item->key;
    merge->current = &item->object;
    return item->is_common_prefix ? skip_history(merge, item->key) : 0;
}

static int take_entry(struct merge *merge)
{
    const struct history_entry *entry = merge->entry;
    struct arena *arena = merge->request->arena;
    size_t common_size = page_common_size(&merge->query, entry->key);
    bool is_first = strcmp(entry->key, merge->key) != 0;
    struct object object = entry->object;
    int rc = admission_screen(&merge->view, entry->key, &object);

    if (rc < 0) {
        return rc;
    }
    if (rc > 0) {
        return skip_history(merge, arena_copy(arena, entry->key, (size_t)rc));
    }
    if (!page_can_list(&merge->query, entry->key)) {
        history_seek(merge->history, page_after_key(arena, entry->key));
        return history_next(merge->history, &merge->entry);
    }
    if (common_size > 0) {
        const char *prefix = arena_copy(arena, entry->key, common_size);

        merge->versions[merge->n_versions++] = (struct version){
            .item = { .key = prefix, .is_common_prefix = true },
        };
        return skip_history(merge, prefix);
    }
    if (is_first) {
        merge->key = arena_strdup(arena, entry->key);
        merge->current = nullptr;
    }
    if (!history_is_hidden(entry, merge->current)) {
        merge->versions[merge->n_versions++] = (struct version){
            .item = { .key = merge->key, .object = object },
            .is_latest = is_first && entry->object.is_delete_marker,
        };
    }
    return history_next(merge->history, &merge->entry);
}

/* Whether the history has an entry for a key that `currents` covers. */
static bool has_entry(const struct merge *merge)
{
    const char *last = merge->currents.last;

    return merge->entry != nullptr &&
           (last == nullptr || strcmp(merge->entry->key, last) <= 0);
}

static int fill(struct merge *merge)
{
    int rc = history_next(merge->history, &merge->entry);

    while (rc == 0 && merge->n_versions <= merge->query.n_items_max) {
        const struct key_item *current = peek_current(merge);

        if (has_entry(merge) && (current == nullptr ||
                                 strcmp(merge->entry->key, current->key) < 0)) {
            rc = take_entry(merge);
        } else if (current != nullptr) {
            rc = take_current(merge);
        } else {
            break;
        }
    }
    return rc;
}

static int read_versions(struct merge *merge,
                         const char *key,
                         const char *version_id)
{
    struct s3_request *request = merge->request;
    const struct page_query *query = &merge->query;
    bool is_within_key = version_id[0] != '\0' &&
                         page_common_size(query, key) == 0 &&
                         text_starts_with(key, query->prefix);
    int rc;

    merge->view = admission_view_of(request, request->bucket);
    merge->versions =
        ARENA_NEW(request->arena, struct version, query->n_items_max + 1);
    merge->history = history_open(request->arena, request->store,
                                  request->bucket, query->prefix);
    rc = is_within_key ? start_after_version(merge, key, version_id)
                       : start_after_key(merge, key);
    history_expect_listing(merge->history, query->n_items_max,
                           strlen(query->prefix), query->delimiter);
    return rc == 0 ? fill(merge) : rc;
}

/* Cut the result to the limit, and add where the next page starts. */
static void add_continuation(struct xml_writer *xml, struct merge *merge)
{
    const struct page_query *query = &merge->query;
    bool is_beyond_limit = merge->n_versions > query->n_items_max;
    const char *key = merge->currents.last;
    const char *version_id = "";

    if (is_beyond_limit) {
        merge->n_versions--;
        key = merge->versions[merge->n_versions - 1].item.key;
    }
    xml_add_bool(xml, "IsTruncated", key != nullptr);
    if (key == nullptr) {
        return;
    }
    if (merge->n_versions > 0) {
        const struct key_item *last =
            &merge->versions[merge->n_versions - 1].item;

        if (!last->is_common_prefix && strcmp(last->key, key) == 0) {
            version_id = last->object.version_id;
        }
    }
    page_add_key(xml, query, "NextKeyMarker", key);
    xml_add(xml, "NextVersionIdMarker", version_id);
}

static void add_versions(struct xml_writer *xml, const struct merge *merge)
{
    struct object_xml out = {
        .request = merge->request,
        .xml = xml,
        .query = &merge->query,
        .has_owners = true,
    };

    for (size_t i = 0; i < merge->n_versions; i++) {
        const struct key_item *item = &merge->versions[i].item;

        if (!item->is_common_prefix) {
            xml_open(xml, item->object.is_delete_marker ? "DeleteMarker"
                                                        : "Version");
            object_xml_add(&out, item->key, &item->object);
            xml_add(xml, "VersionId", item->object.version_id);
            xml_add_bool(xml, "IsLatest", merge->versions[i].is_latest);
            xml_close(xml);
        }
    }
    for (size_t i = 0; i < merge->n_versions; i++) {
        const struct key_item *item = &merge->versions[i].item;

        if (item->is_common_prefix) {
            page_add_common_prefix(xml, &merge->query, item->key);
        }
    }
}

enum s3_error handle_list_object_versions(struct s3_request *request)
{
    const char *key = page_param(request, "key-marker");
    const char *version_id = page_param(request, "version-id-marker");
    struct merge merge = { .request = request, .key = "" };
    struct xml_writer xml;
    enum s3_error error = page_parse_query(request, "max-keys", &merge.query);
    int rc;

    if (error != S3_OK) {
        return error;
    }
    if (key[0] == '\0' && version_id[0] != '\0') {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "A version-id-marker needs a key-marker.");
    }
    rc = merge.query.n_items_max > 0 ? read_versions(&merge, key, version_id)
                                     : 0;
    if (rc == -EINVAL) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "The version-id-marker '%s' is not valid.", version_id);
    }
    if (rc != 0) {
        return s3_fail_errno(request, rc);
    }

    xml_begin(&xml, request->arena, "ListVersionsResult");
    xml_add(&xml, "Name", request->bucket->name);
    page_add_key(&xml, &merge.query, "Prefix", merge.query.prefix);
    page_add_key(&xml, &merge.query, "KeyMarker", key);
    xml_add(&xml, "VersionIdMarker", version_id);
    page_add_query(&xml, &merge.query, "MaxKeys");
    add_continuation(&xml, &merge);
    add_versions(&xml, &merge);
    return s3_reply_xml(request, &xml);
}
