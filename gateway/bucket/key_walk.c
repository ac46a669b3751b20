/* Shards list a directory in the order of its names. That differs from the
 * order of keys only in that a subdirectory "a" belongs after the names that
 * continue it with a byte below '/', such as "a-b" and "a.txt". The walk
 * therefore *defers* each subdirectory until it has passed those names. Every
 * deferred name is a prefix of the one deferred after it, and is due later, so
 * the deferred names form a stack and share one buffer.
 *
 * A seek to "a.txt" skips the name "a" without reading it. It defers every such
 * prefix of its target, and the walk looks the name up when it is due. */
#include "gateway/bucket/key_walk.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "gateway/bucket/dir_scan.h"

/* Entries to read after a seek, because another seek may follow at once. */
constexpr unsigned N_AFTER_SEEK = 8;

/* Only so many of the innermost directories keep their pages in memory. */
constexpr unsigned N_PAGES_MAX = 8;

/* A page that is read ahead has room for this many entries, plus twice as many
 * as are expected. */
constexpr unsigned N_AHEAD_SPARE = 64;

struct deferred {
    size_t size;                /* of the name */
    const struct fs_info *info; /* in the level's page; NULL: look it up */
};

/* The first pages of a directory's next subdirectories. */
struct ahead {
    uint64_t inos[FS_LIST_AHEAD_MAX];
    struct fs_listing pages[FS_LIST_AHEAD_MAX]; /* zeroed once taken */
    size_t n;
    size_t end_index; /* in the level's page, after the last of them */
};

/* A directory on the path to the current entry. */
struct level {
    struct level *parent; /* owned */
    uint64_t ino;
    size_t key_size;    /* of the directory's key, with the slash */
    const char *prefix; /* borrowed: the part of the prefix after that key */

    struct fs_listing page;
    size_t index;              /* of the next entry of `page` */
    char cursor[NAME_MAX + 2]; /* where the page after `page` starts */
    bool is_end;               /* there is no such page */
    uint32_t limit;            /* the number of entries to request for it */

    char deferred_name[NAME_MAX + 1];
    struct deferred deferred[NAME_MAX];
    size_t n_deferred;

    struct ahead ahead;
    size_t n_entered;      /* subdirectories */
    size_t n_read;         /* those of them whose entries were needed */
    bool is_read;          /* it counts in the parent's `n_read` */
    size_t n_files_before; /* key_walk.n_files when it was entered */
};

struct key_walk {
    struct key_walk_config config;
    struct level *level; /* owned: the innermost, or NULL at the end */
    /* The current key, which starts with the keys of all levels. */
    char key[KEY_WALK_SIZE_MAX + 1];
    char from[KEY_WALK_SIZE_MAX + 2]; /* the target of the last seek */
    struct fs_info found;             /* owned: the result of the last lookup */
    uint64_t cost;
    size_t n_files; /* returned so far */
};

/* Compare the key of the directory `name` with as many bytes of `text`. */
static int compare_directory(const char *name, size_t size, const char *text)
{
    int order = strncmp(name, text, size);

    return order != 0 ? order : '/' - (unsigned char)text[size];
}

/* Compare the last deferred directory in that way. */
static int compare_deferred(const struct level *level, const char *text)
{
    return compare_directory(level->deferred_name,
                             level->deferred[level->n_deferred - 1].size, text);
}

static void defer(struct level *level,
                  const char *name,
                  size_t size,
                  const struct fs_info *info)
{
    assert(level->n_deferred < NAME_MAX && size <= NAME_MAX);
    memcpy(level->deferred_name, name, size);
    level->deferred[level->n_deferred++] = (struct deferred){ size, info };
}

static void drop_ahead(struct ahead *ahead)
{
    while (ahead->n > 0) {
        fs_listing_clear(&ahead->pages[--ahead->n]);
    }
    ahead->end_index = 0;
}

/* Free the page. Its remaining entries will be read again. */
static void drop_page(struct level *level)
{
    if (level->index < level->page.n_entries) {
        snprintf(level->cursor, sizeof level->cursor, "%s",
                 level->page.entries[level->index].name);
        level->is_end = false;
    }
    for (size_t i = 0; i < level->n_deferred; i++) {
        level->deferred[i].info = nullptr;
    }
    fs_listing_clear(&level->page);
    drop_ahead(&level->ahead);
    level->index = 0;
}

static bool is_hidden(const struct key_walk *walk,
                      const struct level *level,
                      const char *name)
{
    return level->parent == nullptr && walk->config.hidden != nullptr &&
           strcmp(name, walk->config.hidden) == 0;
}

/* Run the query for a subdirectory of `parent`, and for as many of the next
 * ones as the caller will need if they are as large as the previous ones. */
static void read_ahead(const struct key_walk *walk,
                       struct level *parent,
                       struct fs_list_query query)
{
    size_t n_each =
        MAX(1, (walk->n_files - parent->n_files_before) / (parent->n_read - 1));
    size_t n_expected = walk->n_files + n_each;
    struct ahead *ahead = &parent->ahead;
    size_t n = 0;

    drop_ahead(ahead);
    ahead->inos[n++] = query.directory;
    for (size_t i = parent->index;
         i < parent->page.n_entries && n < FS_LIST_AHEAD_MAX &&
         n_expected < walk->config.n_wanted;
         i++) {
        const struct fs_list_entry *entry = &parent->page.entries[i];

        if (!S_ISDIR(entry->info.mode)) {
            n_expected++;
        } else if (!is_hidden(walk, parent, entry->name)) {
            n_expected += n_each;
            ahead->inos[n++] = entry->info.ino;
            ahead->end_index = i + 1;
            query.wants_directory |= entry->info.n_links == 0;
        }
    }
    if (n > 1) {
        query.limit = (uint32_t)MIN(query.limit, 2 * n_each + N_AHEAD_SPARE);
        fs_whole_list_ahead(walk->config.client, &query, ahead->inos, n,
                            ahead->pages);
        ahead->n = n;
    }
}

/* Try to get a directory's first page together with those of its siblings. That
 * starts with the second one, and stops once the caller has skipped one. */
static bool take_ahead(const struct key_walk *walk,
                       struct level *level,
                       const struct fs_list_query *query)
{
    struct level *parent = level->parent;

    if (!walk->config.reads_ahead || parent == nullptr || level->is_read) {
        return false;
    }
    level->is_read = true;
    parent->n_read++;
    if (query->from[0] != '\0' || query->prefix[0] != '\0') {
        return false;
    }
    if (parent->n_read > 1 && parent->n_read == parent->n_entered &&
        parent->index > parent->ahead.end_index) {
        read_ahead(walk, parent, *query);
    }
    for (size_t i = 0; i < parent->ahead.n; i++) {
        if (parent->ahead.inos[i] == level->ino) {
            level->page = parent->ahead.pages[i];
            parent->ahead.pages[i] = (struct fs_listing){ 0 };
            break;
        }
    }
    return level->page.entries != nullptr;
}

static int read_page(struct key_walk *walk,
                     struct level *level,
                     bool wants_directory)
{
    struct fs_list_query query = {
        .directory = level->ino,
        .from = level->cursor,
        .prefix = level->prefix,
        .limit = level->limit,
        .wants_directory = wants_directory,
        .needs_info = walk->config.is_shallow ? dir_scan_needs_all : nullptr,
    };
    const struct fs_listing *page = &level->page;
    int rc;

    drop_page(level);
    rc = take_ahead(walk, level, &query)
             ? 0
             : fs_whole_list(walk->config.client, &query, &level->page);
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    walk->cost += KEY_WALK_RPC_COST + page->n_entries;
    level->limit = MIN(4 * level->limit, FS_LIST_LIMIT_MAX);
    level->is_end = page->is_end || page->n_entries == 0;
    if (!level->is_end) {
        snprintf(level->cursor, sizeof level->cursor, "%s\1",
                 page->entries[page->n_entries - 1].name);
    }
    return 0;
}

/* Defer the unread names below `from` that would not be below it if they were
 * directories. */
static void defer_unread(struct level *level, const char *from)
{
    size_t size_min = strlen(level->prefix);
    size_t size_max = MIN(strcspn(from, "/"), NAME_MAX);

    if (strncmp(from, level->prefix, size_min) != 0) {
        return;
    }
    for (size_t size = MAX(size_min, 1); size <= size_max; size++) {
        unsigned char next = (unsigned char)from[size];
        int order = strncmp(from, level->cursor, size);
        bool is_unread =
            order > 0 || (order == 0 && level->cursor[size] == '\0');

        if (next != '\0' && next <= '/' && is_unread) {
            defer(level, from, size, nullptr);
        }
    }
}

/* Skip what is below `from`, which is relative to the level's directory. */
static void seek_level(struct level *level, const char *from)
{
    while (level->n_deferred > 0 && compare_deferred(level, from) < 0) {
        level->n_deferred--;
    }
    for (; level->index < level->page.n_entries; level->index++) {
        const struct fs_list_entry *entry = &level->page.entries[level->index];
        size_t size = strlen(entry->name);

        if (strcmp(entry->name, from) >= 0) {
            return;
        }
        if (S_ISDIR(entry->info.mode) &&
            compare_directory(entry->name, size, from) >= 0) {
            defer(level, entry->name, size, &entry->info);
        }
    }
    if (strcmp(from, level->cursor) <= 0 || level->is_end) {
        return;
    }
    defer_unread(level, from);
    snprintf(level->cursor, sizeof level->cursor, "%s", from);
    if (level->page.n_entries > 0) {
        level->limit = N_AFTER_SEEK;
    }
}

/* Whether the target of the last seek is inside the level's directory. */
static bool contains_target(const struct key_walk *walk,
                            const struct level *level)
{
    return strncmp(walk->from, walk->key, level->key_size) == 0;
}

/* Whether only the subdirectory that the prefix names can match. */
static bool leads_to_prefix(const struct level *level)
{
    return strchr(level->prefix, '/') != nullptr;
}

/* Start on the directory whose key is the current one. */
static int enter(struct key_walk *walk, uint64_t ino)
{
    const char *prefix = walk->config.prefix;
    struct level *level = calloc(1, sizeof *level);
    struct level *outer = walk->level;

    if (level == nullptr) {
        return -ENOMEM;
    }
    level->parent = walk->level;
    level->ino = ino;
    level->n_files_before = walk->n_files;
    level->key_size = strlen(walk->key);
    level->prefix = prefix + strnlen(prefix, level->key_size);
    level->limit = MIN(walk->config.n_wanted + N_AFTER_SEEK, FS_LIST_LIMIT_MAX);
    walk->level = level;

    if (leads_to_prefix(level)) {
        size_t size = strcspn(level->prefix, "/");

        if (size > 0 && size <= NAME_MAX) {
            defer(level, level->prefix, size, nullptr);
        }
        level->is_end = true;
    }
    if (contains_target(walk, level)) {
        seek_level(level, walk->from + level->key_size);
    }

    for (unsigned n = 1; outer != nullptr && n < N_PAGES_MAX; n++) {
        outer = outer->parent;
    }
    if (outer != nullptr) {
        drop_page(outer);
    }
    return 0;
}

static void leave(struct key_walk *walk)
{
    struct level *level = walk->level;

    walk->level = level->parent;
    fs_listing_clear(&level->page);
    drop_ahead(&level->ahead);
    free(level);
}

int key_walk_new(const struct key_walk_config *config,
                 struct key_walk **ret_walk)
{
    struct key_walk *walk = calloc(1, sizeof *walk);
    int rc;

    if (walk == nullptr) {
        return -ENOMEM;
    }
    walk->config = *config;
    snprintf(walk->from, sizeof walk->from, "%s", config->prefix);
    rc = enter(walk, config->root);
    if (rc != 0) {
        free(walk);
        return rc;
    }
    *ret_walk = walk;
    return 0;
}

void key_walk_free(struct key_walk *walk)
{
    if (walk == nullptr) {
        return;
    }
    while (walk->level != nullptr) {
        leave(walk);
    }
    fs_info_clear(&walk->found);
    free(walk);
}

void key_walk_seek(struct key_walk *walk, const char *from)
{
    if (strcmp(from, walk->from) <= 0 || strcmp(from, walk->key) <= 0) {
        return;
    }
    snprintf(walk->from, sizeof walk->from, "%s", from);
    while (walk->level != nullptr && !contains_target(walk, walk->level)) {
        leave(walk);
    }
    if (walk->level != nullptr) {
        seek_level(walk->level, walk->from + walk->level->key_size);
    }
}

void key_walk_expect_seek(struct key_walk *walk)
{
    walk->level->limit = N_AFTER_SEEK;
}

/* Make an entry of the innermost directory the current one, unless its key is
 * too long. */
static bool set_key(struct key_walk *walk, const char *name, const char *suffix)
{
    size_t start = walk->level->key_size;

    if (start + strlen(name) + strlen(suffix) > KEY_WALK_SIZE_MAX) {
        return false;
    }
    stpcpy(stpcpy(walk->key + start, name), suffix);
    return true;
}

/* `*ret_info` is NULL if the name is not that of a directory. */
static int find_directory(struct key_walk *walk,
                          const char *name,
                          const struct fs_info **ret_info)
{
    struct fs_name where = { walk->level->ino, name };
    int rc;

    fs_info_clear(&walk->found);
    walk->cost += KEY_WALK_RPC_COST;
    if (leads_to_prefix(walk->level)) {
        walk->found.mode = S_IFDIR; /* describe_entered() fetches the rest */
        rc = fs_whole_find_directory(walk->config.client, where,
                                     &walk->found.ino);
    } else {
        rc = fs_whole_lookup(walk->config.client, where, &walk->found);
    }
    *ret_info = rc == 0 && S_ISDIR(walk->found.mode) ? &walk->found : nullptr;
    return rc == -ENOENT || rc == -ENOTDIR || rc == -EINVAL ? 0 : rc;
}

/* Only the number is known of the directory that has just been entered.
 * Its first page is due anyway, and brings its attributes along. */
static int describe_entered(struct key_walk *walk, struct key_entry *entry)
{
    struct level *level = walk->level;
    int rc = level->is_end ? 0 : read_page(walk, level, true);

    if (rc == 0 && level->page.directory.n_links != 0) {
        entry->info = &level->page.directory;
    }
    return rc;
}

/* Enter the last deferred directory, and return it unless a seek has skipped
 * its own key. */
static int take_deferred(struct key_walk *walk, struct key_entry *ret_entry)
{
    struct level *level = walk->level;
    struct deferred taken = level->deferred[--level->n_deferred];
    const char *name = level->deferred_name;
    int rc;

    level->deferred_name[taken.size] = '\0';
    if (is_hidden(walk, level, name)) {
        return 0;
    }
    rc = taken.info == nullptr ? find_directory(walk, name, &taken.info) : 0;
    if (taken.info == nullptr || !set_key(walk, name, "/")) {
        return rc;
    }
    if (strcmp(walk->key, walk->from) >= 0) {
        *ret_entry = (struct key_entry){ walk->key, taken.info,
                                         taken.info != &walk->found };
    }
    level->n_entered++;
    rc = enter(walk, taken.info->ino);
    return rc == 0 && ret_entry->key != nullptr && taken.info->n_links == 0 &&
                   (!walk->config.is_shallow || leads_to_prefix(level))
               ? describe_entered(walk, ret_entry)
               : rc;
}

static void take_listed(struct key_walk *walk, struct key_entry *ret_entry)
{
    struct level *level = walk->level;
    const struct fs_list_entry *entry = &level->page.entries[level->index++];

    if (S_ISDIR(entry->info.mode)) {
        defer(level, entry->name, strlen(entry->name), &entry->info);
    } else if (set_key(walk, entry->name, "")) {
        *ret_entry = (struct key_entry){ walk->key, &entry->info, true };
        walk->n_files++;
    }
}

/* Whether a deferred directory comes before all remaining names. */
static bool is_deferred_due(const struct level *level)
{
    if (level->n_deferred == 0) {
        return false;
    }
    if (level->index < level->page.n_entries) {
        const char *name = level->page.entries[level->index].name;

        return compare_deferred(level, name) <= 0;
    }
    return level->is_end || compare_deferred(level, level->cursor) <= 0;
}

int key_walk_next(struct key_walk *walk, struct key_entry *ret_entry)
{
    int rc = 0;

    *ret_entry = (struct key_entry){ 0 };
    while (rc == 0 && ret_entry->key == nullptr && walk->level != nullptr) {
        struct level *level = walk->level;

        if (is_deferred_due(level)) {
            rc = take_deferred(walk, ret_entry);
        } else if (level->index < level->page.n_entries) {
            take_listed(walk, ret_entry);
        } else if (!level->is_end) {
            rc = read_page(walk, level, false);
        } else {
            leave(walk);
        }
    }
    return rc;
}

uint64_t key_walk_cost(const struct key_walk *walk)
{
    return walk->cost;
}
