#include "gateway/store/history.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/annotation/history_name.h"

/* Most callers want only a few entries after a seek, so pages start small. */
constexpr unsigned PAGE_FIRST = 4;
constexpr unsigned PAGE_GROWTH = 16;

struct history_cursor {
    const struct store *store;
    uint64_t bucket_ino;
    char prefix[HISTORY_NAME_SIZE]; /* of all codes */
    char start[HISTORY_NAME_SIZE];  /* the code of the last seek */

    /* The directory that is being read is `directories[depth]`.
     * `code` starts with the names of the
     * directories, and continues with that of the entry read last. */
    uint64_t directories[HISTORY_NAME_DEPTH_MAX + 1];
    size_t depth;
    char code[HISTORY_NAME_SIZE];
    char from[NAME_MAX + 2]; /* the lowest name of the next page */
    struct fs_listing page;
    size_t page_index;
    uint32_t page_limit;
    size_t prefix_size;    /* see history_expect_listing() */
    const char *delimiter; /* borrowed; NULL: none */

    struct history_entry entry;
    struct history_entry ahead; /* read to see what a delete marker covers */
    bool has_ahead;
    bool key_has_null; /* an entry for `entry.key` was the null version */
    uint64_t null_covered_id; /* the `covered_id` of that entry */
};

/* Copy the first name of `code`, or nothing unless `code` continues the names
 * of the directories that the cursor is in. */
static void first_name_here(const struct history_cursor *cursor,
                            const char *code,
                            char ret_name[NAME_MAX + 1])
{
    size_t skipped = cursor->depth * HISTORY_NAME_PIECE;
    const char *rest =
        strncmp(code, cursor->code, skipped) == 0 ? code + skipped : "";

    (void)snprintf(ret_name, NAME_MAX + 1, "%.*s",
                   (int)history_name_first_length(rest), rest);
}

static void drop_page(struct history_cursor *cursor)
{
    fs_listing_clear(&cursor->page);
    cursor->page_index = 0;
}

static void seek_code(struct history_cursor *cursor, const char *code)
{
    (void)snprintf(cursor->start, sizeof(cursor->start), "%s", code);
    cursor->depth = 0;
    first_name_here(cursor, cursor->start, cursor->from);
    drop_page(cursor);
    cursor->page_limit = PAGE_FIRST;
    cursor->has_ahead = false;
    cursor->key_has_null = false;
}

static void close_cursor(void *cursor)
{
    drop_page(cursor);
}

static struct history_cursor *new_cursor(struct arena *arena,
                                         const struct store *store,
                                         const struct bucket *bucket)
{
    struct history_cursor *cursor = ARENA_NEW(arena, struct history_cursor, 1);

    cursor->store = store;
    cursor->bucket_ino = bucket->info.ino;
    seek_code(cursor, "");
    arena_defer(arena, close_cursor, cursor);
    return cursor;
}

struct history_cursor *history_open(struct arena *arena,
                                    const struct store *store,
                                    const struct bucket *bucket,
                                    const char *prefix)
{
    struct history_cursor *cursor = new_cursor(arena, store, bucket);

    history_name_escape(prefix, cursor->prefix);
    return cursor;
}

struct history_cursor *history_open_key(struct arena *arena,
                                        const struct store *store,
                                        const struct bucket *bucket,
                                        const char *key)
{
    struct history_cursor *cursor = new_cursor(arena, store, bucket);

    history_name_of_key(key, cursor->prefix);
    return cursor;
}

void history_seek(struct history_cursor *cursor, const char *key)
{
    char code[HISTORY_NAME_SIZE];

    history_name_escape(key, code);
    seek_code(cursor, code);
}

void history_expect_listing(struct history_cursor *cursor,
                            uint32_t n_wanted,
                            size_t prefix_size,
                            const char *delimiter)
{
    if (delimiter[0] == '\0') {
        cursor->page_limit = MIN(n_wanted + PAGE_FIRST, FS_LIST_LIMIT_MAX);
    } else {
        cursor->prefix_size = prefix_size;
        cursor->delimiter = delimiter;
    }
}

/* fs_list_query.needs_info. A version stays in the shard of its key. */
static bool is_outside_common_prefix(void *context,
                                     const char *name,
                                     mode_t type)
{
    const struct history_cursor *cursor = context;
    char code[HISTORY_NAME_SIZE];
    char key[S3_KEY_SIZE_MAX + 1];
    uint64_t position;

    stpcpy(mempcpy(code, cursor->code, cursor->depth * HISTORY_NAME_PIECE),
           name);
    return !S_ISDIR(type) && history_name_parse(code, key, &position) &&
           strstr(key + strnlen(key, cursor->prefix_size), cursor->delimiter) ==
               nullptr;
}

/* Read the next page of the current directory. A directory that does not exist
 * counts as empty. */
static int read_page(struct history_cursor *cursor)
{
    char prefix[NAME_MAX + 1];
    struct fs_list_query query = {
        .from = cursor->from,
        .prefix = prefix,
        .limit = cursor->page_limit,
        .needs_info =
            cursor->delimiter != nullptr ? is_outside_common_prefix : nullptr,
        .context = cursor,
    };
    int rc = 0;

    drop_page(cursor);
    first_name_here(cursor, cursor->prefix, prefix);
    if (cursor->depth == 0) {
        rc = bucket_find_reserved(cursor->store, cursor->bucket_ino,
                                  HISTORY_DIRECTORY, &cursor->directories[0]);
    }
    if (rc == 0) {
        query.directory = cursor->directories[cursor->depth];
        rc = fs_whole_list(cursor->store->client, &query, &cursor->page);
    }
    cursor->page_limit =
        MIN(cursor->page_limit * PAGE_GROWTH, FS_LIST_LIMIT_MAX);
    if (rc == -ENOENT) {
        cursor->page.is_end = true;
        return 0;
    }
    return rc;
}

/* Have the next page start behind the name that has `length` bytes. */
static void continue_after(struct history_cursor *cursor,
                           const char *name,
                           size_t length)
{
    (void)snprintf(cursor->from, sizeof(cursor->from), "%.*s\x01", (int)length,
                   name);
}

static void descend(struct history_cursor *cursor, uint64_t ino)
{
    cursor->directories[++cursor->depth] = ino;
    first_name_here(cursor, cursor->start, cursor->from);
    drop_page(cursor);
    cursor->page_limit = PAGE_FIRST;
}

static void ascend(struct history_cursor *cursor)
{
    cursor->depth--;
    continue_after(cursor, cursor->code + cursor->depth * HISTORY_NAME_PIECE,
                   HISTORY_NAME_PIECE);
    drop_page(cursor);
    cursor->page_limit = PAGE_FIRST;
}

/* Consume the next name of the page. Returns true if it is an entry; names that
 * a mount has put here are skipped. */
static bool take_name(struct history_cursor *cursor,
                      struct history_entry *ret_entry)
{
    const struct fs_list_entry *name =
        &cursor->page.entries[cursor->page_index++];
    size_t length = strlen(name->name);

    memcpy(cursor->code + cursor->depth * HISTORY_NAME_PIECE, name->name,
           length + 1);
    continue_after(cursor, name->name, length);
    if (S_ISDIR(name->info.mode)) {
        if (length == HISTORY_NAME_PIECE &&
            cursor->depth < HISTORY_NAME_DEPTH_MAX) {
            descend(cursor, name->info.ino);
        }
        return false;
    }
    if (!history_name_parse(cursor->code, ret_entry->key,
                            &ret_entry->position) ||
        object_describe(&name->info, &ret_entry->object) != OBJECT_FILE) {
        return false;
    }
    object_identify(&ret_entry->object, ret_entry->key, OBJECT_IN_HISTORY);
    return true;
}

/* Read the next entry into `ahead`, unless the history has ended. */
static int read_ahead(struct history_cursor *cursor)
{
    int rc = 0;

    while (rc == 0 && !cursor->has_ahead) {
        if (cursor->page_index < cursor->page.n_entries) {
            cursor->has_ahead = take_name(cursor, &cursor->ahead);
        } else if (!cursor->page.is_end) {
            rc = read_page(cursor);
        } else if (cursor->depth > 0) {
            ascend(cursor);
        } else {
            break;
        }
    }
    return rc;
}

static void note_null(struct history_cursor *cursor,
                      struct history_entry *entry)
{
    if (cursor->key_has_null) {
        entry->is_second_null = true;
        entry->first_null_covered_id = cursor->null_covered_id;
    } else {
        cursor->key_has_null = true;
        cursor->null_covered_id = entry->covered_id;
    }
}

int history_next(struct history_cursor *cursor,
                 const struct history_entry **ret_entry)
{
    struct history_entry *entry = &cursor->entry;
    int rc = read_ahead(cursor);

    *ret_entry = nullptr;
    if (rc != 0 || !cursor->has_ahead) {
        return rc;
    }
    if (strcmp(entry->key, cursor->ahead.key) != 0) {
        cursor->key_has_null = false;
    }
    *entry = cursor->ahead;
    cursor->has_ahead = false;
    if (entry->object.is_delete_marker) {
        rc = read_ahead(cursor);
        if (cursor->has_ahead && strcmp(entry->key, cursor->ahead.key) == 0) {
            entry->covered_id = cursor->ahead.object.file_id;
        }
    }
    if (entry->object.version == 0) {
        note_null(cursor, entry);
    }
    *ret_entry = rc == 0 ? entry : nullptr;
    return rc;
}

/* Move to the entry for `key` and `position`, or to the one after it. */
static void seek_position(struct history_cursor *cursor,
                          const char *key,
                          uint64_t position)
{
    char code[HISTORY_NAME_SIZE];

    history_name_code(key, position, code);
    seek_code(cursor, code);
}

/* As history_find(), from the cursor's place on. */
static int find_below(struct history_cursor *cursor,
                      const char *key,
                      uint64_t version,
                      const struct object *current,
                      const struct history_entry **ret_entry)
{
    for (;;) {
        const struct history_entry *entry;
        int rc = history_next(cursor, &entry);

        if (rc != 0) {
            return rc;
        }
        if (entry == nullptr || strcmp(entry->key, key) != 0 ||
            entry->position < version_id_lowest_position(version)) {
            return -ENOENT;
        }
        if (entry->object.version == version &&
            !history_is_hidden(entry, current)) {
            *ret_entry = entry;
            return 0;
        }
    }
}

int history_find(struct history_cursor *cursor,
                 const char *key,
                 uint64_t version,
                 const struct object *current,
                 const struct history_entry **ret_entry)
{
    if (version_id_lowest_position(version) != 0) {
        int rc;

        seek_position(cursor, key, version);
        rc = find_below(cursor, key, version, current, ret_entry);
        if (rc != -ENOENT) {
            return rc;
        }
    }
    seek_position(cursor, key, UINT64_MAX);
    return find_below(cursor, key, version, current, ret_entry);
}

/* As history_seek_after(), for a version that no longer exists. */
static int seek_after_deleted(struct history_cursor *cursor,
                              const char *key,
                              uint64_t version,
                              const struct object *current,
                              bool *ret_is_current_after)
{
    uint64_t position = version_id_lowest_position(version);
    const struct history_entry *entry;
    int rc;

    if (position == 0) {
        /* Its place is unknown. Repeating entries does less harm than omitting
         * some. */
        history_seek(cursor, key);
        *ret_is_current_after = current != nullptr;
        return 0;
    }
    /* An older version that has become current still has its entry. */
    rc = current != nullptr
             ? history_find(cursor, key, current->version, nullptr, &entry)
             : -ENOENT;
    *ret_is_current_after = rc == 0 && entry->position < position;
    seek_position(cursor, key, position - 1);
    return rc == -ENOENT ? 0 : rc;
}

int history_seek_after(struct history_cursor *cursor,
                       const char *key,
                       const char *version_id,
                       const struct object *current,
                       bool *ret_is_current_after)
{
    const struct history_entry *entry;
    uint64_t version;
    int rc;

    *ret_is_current_after = false;
    if (!object_parse_version(version_id, &version)) {
        return -EINVAL;
    }
    if (current != nullptr && current->version == version) {
        history_seek(cursor, key);
        return 0;
    }
    rc = history_find(cursor, key, version, current, &entry);
    return rc == -ENOENT ? seek_after_deleted(cursor, key, version, current,
                                              ret_is_current_after)
                         : rc;
}

bool history_is_hidden(const struct history_entry *entry,
                       const struct object *current)
{
    if (current == nullptr) {
        return entry->is_second_null;
    }
    if (entry->object.version == current->version ||
        entry->object.info.ino == current->info.ino ||
        entry->covered_id == current->file_id) {
        return true;
    }
    /* A delete marker that is hidden itself does not replace a null version. */
    return entry->is_second_null &&
           entry->first_null_covered_id != current->file_id;
}
