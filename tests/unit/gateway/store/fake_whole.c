#include "tests/unit/gateway/store/fake_whole.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/object/policy.h"

#include "client/api/fs_whole.h"

constexpr unsigned ROOT = 1;
constexpr unsigned DATA_MAX = 32;
constexpr unsigned NAMES_MAX = 4096;

struct fs_draft {
    char data[DATA_MAX];
    size_t size;
    uint32_t policy;
};

struct fs_reader {
    struct fs_info info;
    struct fs_draft bytes;
};

struct name {
    uint64_t parent;
    char text[NAME_MAX + 1];
    uint64_t ino;
};

struct fake_whole fake_whole;

static struct fs_reader *inodes; /* by number - 1; never reused */
static size_t n_inodes;
static struct name names[NAMES_MAX]; /* sorted by their text */
static size_t n_names;
static bool is_locked;

static struct fs_annotation copy_annotation(struct fs_annotation annotation)
{
    uint8_t *data = annotation.size > 0 ? malloc(annotation.size) : nullptr;

    if (data != nullptr) {
        memcpy(data, annotation.data, annotation.size);
    }
    return (struct fs_annotation){ data, annotation.size };
}

static void free_annotation(struct fs_annotation annotation)
{
    union {
        const uint8_t *borrowed;
        void *owned;
    } data = { annotation.data };

    free(data.owned);
}

static bool is_equal(struct fs_annotation a, struct fs_annotation b)
{
    return a.size == b.size &&
           (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

void fs_info_clear(struct fs_info *info)
{
    free_annotation(info->annotation);
    *info = (struct fs_info){ 0 };
}

static struct fs_info *info_of(uint64_t ino)
{
    return &inodes[ino - 1].info;
}

static uint64_t new_inode(mode_t type, const struct fs_properties *properties)
{
    int rc = ARRAY_GROW(&inodes, n_inodes);

    assert(rc == 0);
    inodes[n_inodes] =
        (struct fs_reader){ .info = {
                                .ino = n_inodes + 1,
                                .content_version = FS_CONTENT_PUBLISHED,
                                .mode = type | properties->mode,
                                .retention = properties->retention,
                                .is_retained =
                                    properties->retention.hold == FS_HOLD_ON,
                                .annotation =
                                    copy_annotation(properties->annotation),
                            } };
    return ++n_inodes;
}

void fake_whole_reset(void)
{
    while (n_inodes > 0) {
        fs_info_clear(info_of(n_inodes--));
    }
    free(inodes);
    inodes = nullptr;
    n_names = 0;
    fake_whole = (struct fake_whole){ 0 };
    info_of(new_inode(S_IFDIR, &(struct fs_properties){ 0 }))->n_links = 1;
}

size_t fake_whole_count(mode_t type)
{
    size_t n = 0;

    for (size_t i = 0; i < n_names; i++) {
        n += (info_of(names[i].ino)->mode & S_IFMT) == type;
    }
    return n;
}

static struct name *find(struct fs_name name)
{
    for (size_t i = 0; i < n_names; i++) {
        if (names[i].parent == name.parent &&
            strcmp(names[i].text, name.name) == 0) {
            return &names[i];
        }
    }
    return nullptr;
}

static void drop(struct name *name)
{
    info_of(name->ino)->n_links--;
    memmove(name, name + 1, (size_t)(&names[--n_names] - name) * sizeof(*name));
}

static void add(struct fs_name name, uint64_t ino)
{
    size_t i = n_names++;

    assert(n_names <= NAMES_MAX && strlen(name.name) <= NAME_MAX);
    assert(strchr(name.name, '/') == nullptr && strcmp(name.name, "..") != 0);
    for (; i > 0 && strcmp(names[i - 1].text, name.name) > 0; i--) {
        names[i] = names[i - 1];
    }
    names[i] = (struct name){ .parent = name.parent, .ino = ino };
    (void)snprintf(names[i].text, sizeof(names[i].text), "%s", name.name);
    info_of(ino)->n_links++;
}

/* Count a change of the inode or its entries. */
static int begin_change(uint64_t ino)
{
    if (++fake_whole.n_changes == fake_whole.hook_at) {
        fake_whole.hook();
    }
    if (fake_whole.is_killed) {
        return -ETIMEDOUT;
    }
    return info_of(ino)->n_links > 0 ? 0 : -ENOENT;
}

static bool is_protected(const struct name *name)
{
    const struct fs_info *info = info_of(name->ino);

    return info->is_retained && info->retention.anchor != 0 &&
           (info->retention.anchor == name->parent || info->n_links == 1);
}

/* Remove the file that has the name, if any, provided the condition holds. */
static int vacate(struct fs_name name, struct fs_condition condition)
{
    struct name *old = find(name);

    if ((condition.kind == FS_IF_ABSENT && old != nullptr) ||
        (condition.kind == FS_IF_CONTENT &&
         (old == nullptr || old->ino != condition.ino ||
          info_of(old->ino)->content_version != condition.content_version))) {
        return FS_CONDITION_FAILED;
    }
    if (old != nullptr && S_ISDIR(info_of(old->ino)->mode)) {
        return -EISDIR;
    }
    if (old != nullptr && is_protected(old)) {
        return -EPERM;
    }
    if (old != nullptr) {
        drop(old);
    }
    return 0;
}

/* ----------------------------------------------------------------- reading */

uint64_t fs_root(const struct client *)
{
    return ROOT;
}

int fs_whole_stat(struct client *, uint64_t ino, struct fs_info *ret_info)
{
    *ret_info = (struct fs_info){ 0 };
    if (ino == 0 || info_of(ino)->n_links == 0) {
        return -ENOENT;
    }
    *ret_info = *info_of(ino);
    ret_info->annotation = copy_annotation(ret_info->annotation);
    fake_whole.n_reads += !S_ISDIR(ret_info->mode);
    return 0;
}

int fs_whole_lookup(struct client *client,
                    struct fs_name name,
                    struct fs_info *ret_info)
{
    const struct name *found = find(name);

    return fs_whole_stat(client, found != nullptr ? found->ino : 0, ret_info);
}

int fs_whole_walk(struct client *,
                  uint64_t start,
                  const char *path,
                  size_t length,
                  uint64_t *ret_ino)
{
    *ret_ino = start;
    for (size_t i = 0; i < length; i += strcspn(path + i, "/") + 1) {
        char text[NAME_MAX + 1];
        const struct name *found;

        (void)snprintf(text, sizeof(text), "%.*s", (int)strcspn(path + i, "/"),
                       path + i);
        found = find((struct fs_name){ *ret_ino, text });
        if (found == nullptr || !S_ISDIR(info_of(found->ino)->mode)) {
            return found == nullptr ? -ENOENT : -ENOTDIR;
        }
        *ret_ino = found->ino;
    }
    return 0;
}

static bool matches(const struct name *name, const struct fs_list_query *query)
{
    return name->parent == query->directory &&
           (query->from == nullptr || strcmp(name->text, query->from) >= 0) &&
           (query->prefix == nullptr ||
            strncmp(name->text, query->prefix, strlen(query->prefix)) == 0);
}

int fs_whole_list(struct client *,
                  const struct fs_list_query *query,
                  struct fs_listing *ret_listing)
{
    size_t size = sizeof(struct fs_list_entry) + NAME_MAX + 1;
    char *texts;

    fake_whole.n_reads++;
    *ret_listing = (struct fs_listing){ .entries = malloc(query->limit * size),
                                        .is_end = true };
    assert(ret_listing->entries != nullptr);
    texts = (char *)(ret_listing->entries + query->limit);
    for (size_t i = 0; i < n_names && ret_listing->is_end; i++) {
        if (!matches(&names[i], query)) {
            continue;
        }
        ret_listing->is_end = ret_listing->n_entries < query->limit;
        if (ret_listing->is_end) {
            struct fs_list_entry *entry =
                &ret_listing->entries[ret_listing->n_entries++];

            *entry = (struct fs_list_entry){ .name = texts,
                                             .info = *info_of(names[i].ino) };
            entry->info.annotation = copy_annotation(entry->info.annotation);
            texts = stpcpy(texts, names[i].text) + 1;
        }
    }
    return 0;
}

void fs_listing_clear(struct fs_listing *listing)
{
    for (size_t i = 0; i < listing->n_entries; i++) {
        fs_info_clear(&listing->entries[i].info);
    }
    free(listing->entries);
    *listing = (struct fs_listing){ 0 };
}

int fs_reader_open(struct client *client,
                   struct fs_name name,
                   struct fs_span,
                   struct fs_reader **ret_reader)
{
    struct fs_info info;
    int rc = fs_whole_lookup(client, name, &info);

    if (rc == 0) {
        *ret_reader = malloc(sizeof(**ret_reader));
        assert(*ret_reader != nullptr);
        **ret_reader = (struct fs_reader){ info, inodes[info.ino - 1].bytes };
    }
    return rc;
}

void fs_reader_close(struct fs_reader *reader)
{
    fs_info_clear(&reader->info);
    free(reader);
}

const struct fs_info *fs_reader_info(const struct fs_reader *reader)
{
    return &reader->info;
}

int fs_reader_read(struct fs_reader *reader,
                   uint64_t offset,
                   void *data,
                   size_t size)
{
    assert(fake_whole.repeats_data || offset + size <= reader->bytes.size);
    for (size_t i = 0; i < size; i++) {
        ((char *)data)[i] =
            reader->bytes.data[(offset + i) % reader->bytes.size];
    }
    return 0;
}

/* ----------------------------------------------------------------- changes */

int fs_draft_new(struct client *,
                 uint64_t directory,
                 struct fs_draft **ret_draft)
{
    if (info_of(directory)->n_links == 0) {
        return -ENOENT;
    }
    *ret_draft = calloc(1, sizeof(**ret_draft));
    assert(*ret_draft != nullptr);
    (*ret_draft)->policy = info_of(directory)->policy;
    return 0;
}

/* The fake has one slot. */
unsigned fs_whole_choose_slot(struct client *,
                              uint64_t,
                              enum fs_spread,
                              uint64_t)
{
    return 0;
}

void fs_draft_set_slot(struct fs_draft *draft, unsigned slot)
{
    assert(draft->size == 0 && slot == 0);
}

void fs_draft_free(struct fs_draft *draft)
{
    free(draft);
}

int fs_draft_write(struct fs_draft *draft, const void *data, size_t size)
{
    assert(draft->size + size <= DATA_MAX);
    memcpy(draft->data + draft->size, data, size);
    draft->size += size;
    return 0;
}

int fs_draft_append(struct fs_draft *draft,
                    const struct fs_range *ranges,
                    size_t n_ranges)
{
    assert(n_ranges == 1);
    return fs_draft_write(draft,
                          inodes[ranges->ino - 1].bytes.data + ranges->offset,
                          ranges->length);
}

int fs_draft_publish(struct fs_draft *draft,
                     struct fs_name name,
                     struct fs_condition condition,
                     const struct fs_properties *properties,
                     struct fs_info *ret_info)
{
    int rc = begin_change(name.parent);
    uint64_t ino;

    if (rc == 0) {
        rc = vacate(name, condition);
    }
    if (rc != 0) {
        return rc;
    }
    ino = new_inode(S_IFREG, properties);
    inodes[ino - 1].bytes = *draft;
    info_of(ino)->size = draft->size;
    info_of(ino)->policy = draft->policy;
    add(name, ino);
    if (ret_info != nullptr) {
        *ret_info = *info_of(ino);
        ret_info->annotation = (struct fs_annotation){ 0 };
    }
    return 0;
}

static bool has_names(uint64_t directory)
{
    for (size_t i = 0; i < n_names; i++) {
        if (names[i].parent == directory) {
            return true;
        }
    }
    return false;
}

int fs_whole_remove(struct client *,
                    struct fs_name name,
                    struct fs_condition condition,
                    bool *ret_has_siblings)
{
    int rc = begin_change(name.parent);

    if (rc == 0 && condition.kind == FS_IF_ANY && find(name) == nullptr) {
        return -ENOENT;
    }
    rc = rc != 0 ? rc : vacate(name, condition);
    if (rc == 0 && ret_has_siblings != nullptr && has_names(name.parent)) {
        *ret_has_siblings = true;
    }
    return rc;
}

int fs_whole_remove_all(struct client *,
                        uint64_t parent,
                        const char *const *texts,
                        size_t n_texts)
{
    int rc = begin_change(parent);

    for (size_t i = 0; rc == 0 && i < n_texts; i++) {
        rc = vacate((struct fs_name){ parent, texts[i] },
                    (struct fs_condition){ .kind = FS_IF_ANY });
    }
    return rc;
}

int fs_whole_link(struct client *,
                  const struct fs_info *source,
                  struct fs_name name,
                  struct fs_condition condition)
{
    int rc = fake_whole.refuses_links ? -EXDEV : begin_change(name.parent);

    if (rc == 0) {
        rc = info_of(source->ino)->n_links > 0 ? vacate(name, condition)
                                               : -ESTALE;
    }
    if (rc == 0) {
        add(name, source->ino);
    }
    return rc;
}

int fs_whole_mkdir(struct client *,
                   struct fs_name name,
                   const struct fs_properties *properties,
                   const struct fs_placement *placement,
                   struct fs_info *ret_info)
{
    int rc = begin_change(name.parent);

    assert(ret_info == nullptr);
    if (rc != 0 || find(name) != nullptr) {
        return rc != 0 ? rc : -EEXIST;
    }
    add(name, new_inode(S_IFDIR, properties));
    info_of(n_inodes)->policy = placement != nullptr ? placement->policy : 0;
    return 0;
}

int fs_whole_rmdir(struct client *,
                   struct fs_name name,
                   const struct fs_info *expected)
{
    int rc = begin_change(name.parent);
    struct name *found = find(name);

    if (rc != 0 || found == nullptr) {
        return rc != 0 ? rc : -ENOENT;
    }
    if (expected != nullptr &&
        (found->ino != expected->ino ||
         info_of(found->ino)->attr_version != expected->attr_version ||
         !is_equal(info_of(found->ino)->annotation, expected->annotation))) {
        return FS_CONDITION_FAILED;
    }
    if (has_names(found->ino)) {
        return -ENOTEMPTY;
    }
    drop(found);
    return 0;
}

int fs_whole_annotate(struct client *,
                      uint64_t ino,
                      const struct fs_annotate *change)
{
    int rc = begin_change(ino);
    struct fs_info *info = info_of(ino);

    if (rc != 0 || !is_equal(info->annotation, change->expected)) {
        return rc != 0 ? rc : FS_CONDITION_FAILED;
    }
    free_annotation(info->annotation);
    info->annotation = copy_annotation(change->properties.annotation);
    return 0;
}

int fs_whole_lock(struct client *,
                  uint64_t,
                  uint64_t,
                  bool,
                  struct fs_mutex **ret_mutex)
{
    assert(!is_locked);
    is_locked = true;
    *ret_mutex = (struct fs_mutex *)&is_locked;
    return 0;
}

void fs_whole_unlock(struct fs_mutex *mutex)
{
    if (mutex != nullptr) {
        is_locked = false;
    }
}

/* -------------------------------------------------------------- protection */

int fs_whole_get_acl(struct client *,
                     const struct fs_info *,
                     enum fs_acl_kind,
                     struct fs_acl *ret_acl)
{
    *ret_acl = (struct fs_acl){ 0 };
    return 0;
}

int fs_whole_admit_encryption(struct client *, struct errmsg *)
{
    return 0;
}

uint32_t fs_whole_encrypted_policy(struct client *, uint32_t policy)
{
    return policy_encrypt(policy != 0 ? policy : policy_pack(4, 2));
}

int fs_whole_set_policy(struct client *, uint64_t ino, uint32_t policy)
{
    int rc = begin_change(ino);

    if (rc == 0) {
        info_of(ino)->policy = policy;
        info_of(ino)->attr_version++;
    }
    return rc;
}

uint32_t fs_draft_policy(const struct fs_draft *draft)
{
    return draft->policy;
}

int fs_draft_set_policy(struct fs_draft *draft, uint32_t policy)
{
    draft->policy = policy;
    return 0;
}

/* --------------------------------------------------------------- retention */

/* The fake has legal holds, but no time and so no periods. */
int fs_agreed_time_cached(struct client *, int64_t *ret_ns)
{
    *ret_ns = 0;
    return -EAGAIN;
}

int fs_whole_retain(struct client *,
                    const struct fs_info *file,
                    const struct fs_retain *change)
{
    int rc = begin_change(file->ino);

    assert(!change->sets_period);
    if (rc == 0) {
        info_of(file->ino)->retention = change->retention;
        info_of(file->ino)->is_retained = change->retention.hold == FS_HOLD_ON;
    }
    return rc;
}

int fs_whole_has_rule(struct client *, uint64_t, enum property, bool *ret_has)
{
    *ret_has = false;
    return 0;
}

int fs_whole_pin(struct client *, uint64_t directory)
{
    int rc = begin_change(directory);

    if (rc == 0) {
        info_of(directory)->is_retained = true;
    }
    return rc;
}

uint64_t fs_draft_size(const struct fs_draft *draft)
{
    return draft->size;
}

bool fs_whole_has_quotas(struct client *)
{
    return false;
}

int fs_whole_charge(struct client *,
                    const struct fs_growth *,
                    struct quota_charge **ret_charge)
{
    *ret_charge = nullptr;
    return 0;
}

void fs_whole_end_charge(struct quota_charge *charge)
{
    assert(charge == nullptr);
}

int fs_whole_relink(struct client *client,
                    const struct fs_info *source,
                    struct fs_name name,
                    struct fs_condition condition)
{
    return fs_whole_link(client, source, name, condition);
}

/* The fake has one tier. */
int fs_whole_make_cold(struct client *client,
                       const struct fs_info *info,
                       struct fs_annotation annotation)
{
    const struct fs_annotate change = { .expected = info->annotation,
                                        .properties.annotation = annotation };

    return fs_whole_annotate(client, info->ino, &change);
}

/* No change of an object depends on the map. */
struct cluster_map *fs_whole_map(struct client *)
{
    abort();
}
