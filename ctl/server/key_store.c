#include "ctl/server/key_store.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "cli/node_files.h"
#include "common/config/text_file.h"
#include "common/crypto/digest.h"
#include "common/encoding.h"
#include "common/fd_io.h"
#include "ctl/server/key_merge.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"

constexpr unsigned GROUP_SIZE = 4; /* bytes of a recovery key between hyphens */

const char *const key_store_names[] = {
    [VAULT_AUTHORITY] = "authority.pem",
    [VAULT_ADMIN] = "admin.pem",
    [VAULT_DATA_KEYS] = NODE_FILES_KEYS,
};

/* ------------------------------------------------------------------- files */

const char *key_store_path(struct key_store *store,
                           const char *dir,
                           const char *name)
{
    return arena_printf(&store->arena, "%s/%s", dir, name);
}

/* NULL if the file is unreadable or empty. */
static const char *read_text(struct key_store *store, const char *path)
{
    struct text_file file;
    const char *text = text_file_read(path, &file) == 0 && file.text[0] != '\0'
                           ? arena_strdup(&store->arena, file.text)
                           : nullptr;

    text_file_close(&file);
    return text;
}

static bool has_text(struct key_store *store,
                     const char *name,
                     const char *text)
{
    const char *stored =
        read_text(store, key_store_path(store, store->dir, name));

    return stored != nullptr && strcmp(stored, text) == 0;
}

static int put_former(struct key_store *store,
                      const char *name,
                      const char *text,
                      size_t size,
                      struct errmsg *msg)
{
    uint8_t digest[DIGEST_SHA256_SIZE] = { 0 };
    char hex[ENCODING_HEX_SIZE(8)];
    int rc = digest_compute(DIGEST_SHA256, text, size, digest);
    const char *path;

    encoding_to_hex(digest, sizeof hex / 2, hex);
    path =
        arena_printf(&store->arena, "%s/%s.former-%s", store->dir, name, hex);
    if (rc == 0 && size > 0 && server_files_is_missing(path)) {
        (void)fprintf(stderr, "note: another version of %s is kept as %s\n",
                      name, path);
        rc = fd_replace_file(AT_FDCWD, path, text, size);
    }
    return server_files_describe(rc, path, msg);
}

/* Keep the content of `path` as a former version, unless it is `current`. */
static int keep_unless(struct key_store *store,
                       const char *path,
                       const char *name,
                       const char *current,
                       struct errmsg *msg)
{
    struct text_file file;
    int rc = text_file_read(path, &file);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : server_files_describe(rc, path, msg);
    }
    if (current == nullptr || strcmp(file.text, current) != 0) {
        rc = put_former(store, name, file.text, file.size, msg);
    }
    text_file_close(&file);
    return rc;
}

int key_store_set_aside(struct key_store *store,
                        const char *path,
                        const char *name,
                        struct errmsg *msg)
{
    return keep_unless(
        store, path, name,
        read_text(store, key_store_path(store, store->dir, name)), msg);
}

static int put(struct key_store *store,
               const char *name,
               const char *text,
               struct errmsg *msg)
{
    const char *path = key_store_path(store, store->dir, name);
    int rc;

    if (has_text(store, name, text)) {
        return 0;
    }
    rc = keep_unless(store, path, name, text, msg);
    return rc == 0 ? node_files_put(path, text, msg) : rc;
}

int key_store_adopt(struct key_store *store,
                    const char *path,
                    const char *name,
                    struct errmsg *msg)
{
    const char *text = read_text(store, path);

    return text != nullptr ? put(store, name, text, msg)
                           : key_store_set_aside(store, path, name, msg);
}

int key_store_check_replaces(struct key_store *store,
                             const char *dir,
                             struct errmsg *msg)
{
    const char *path = key_store_path(store, dir, NODE_FILES_KEYS);
    const char *keys =
        read_text(store, key_store_path(store, store->dir, NODE_FILES_KEYS));
    const char *other = read_text(store, path);

    for (size_t i = 0; i < VAULT_CONFIRMED; i++) {
        const char *own = key_store_path(store, store->dir, key_store_names[i]);

        if (!server_copies_is_intact(own)) {
            errmsg_set(msg, "%s is missing or damaged", own);
            return -ENOKEY;
        }
    }
    if (other != nullptr && server_copies_is_intact(path) &&
        (keys == nullptr || !key_merge_has_all(keys, other))) {
        errmsg_set(msg, "%s has a key that %s/" NODE_FILES_KEYS " lacks", path,
                   store->dir);
        return -ENOKEY;
    }
    return 0;
}

/* -------------------------------------------------------- the recovery key */

int key_store_parse_recovery(const char *text, struct cipher_key *ret_key)
{
    char hex[ENCODING_HEX_SIZE(CIPHER_KEY_SIZE) + 1] = "";
    size_t n = 0;

    for (; *text != '\0' && n < sizeof hex - 1; text++) {
        if (*text != '-' && !isspace((unsigned char)*text)) {
            hex[n++] = *text;
        }
    }
    return encoding_from_hex(hex, sizeof *ret_key, ret_key->bytes);
}

int key_store_read_recovery(const char *path, struct cipher_key *ret_key)
{
    struct text_file file;
    int rc = text_file_read(path, &file);

    if (rc == 0) {
        rc = key_store_parse_recovery(file.text, ret_key);
    }
    text_file_close(&file);
    return rc;
}

const char *key_store_print_recovery(const struct cipher_key *key,
                                     struct arena *arena)
{
    const char *text = "";

    for (size_t i = 0; i < sizeof *key; i += GROUP_SIZE) {
        char hex[ENCODING_HEX_SIZE(GROUP_SIZE)];

        encoding_to_hex(key->bytes + i, GROUP_SIZE, hex);
        text = arena_printf(arena, "%s%s%c", text, hex,
                            i + GROUP_SIZE < sizeof *key ? '-' : '\n');
    }
    return text;
}

/* Returns whether the store's recovery key opens any. */
static bool open_vaults(struct key_store *store)
{
    bool has_opened = false;

    for (size_t i = 0; i < store->n; i++) {
        struct vault *vault = &store->vaults[i];

        if (vault_open(vault, &store->recovery, &store->arena)) {
            has_opened = true;
            store->is_confirmed |= vault->items[VAULT_CONFIRMED][0] != '\0';
        }
    }
    return has_opened;
}

static bool read_recovery_in(struct key_store *store,
                             const char *dir,
                             const char *name)
{
    return key_store_read_recovery(key_store_path(store, dir, name),
                                   &store->recovery) == 0;
}

/* The link in a `config` may still lead to a store in another home. */
static bool find_recovery(struct key_store *store)
{
    if ((read_recovery_in(store, store->dir, KEY_STORE_RECOVERY) &&
         open_vaults(store)) ||
        (store->offered != nullptr &&
         key_store_read_recovery(store->offered, &store->recovery) == 0 &&
         open_vaults(store))) {
        return true;
    }
    for (size_t i = 0; i < store->n; i++) {
        if (read_recovery_in(store, store->configs[i], KEY_STORE_RECOVERY) &&
            open_vaults(store)) {
            return true;
        }
        for (size_t j = 0; j < store->n; j++) {
            if (i != j && vault_recover(&store->vaults[i], &store->vaults[j],
                                        &store->arena, &store->recovery)) {
                return open_vaults(store);
            }
        }
    }
    return read_recovery_in(store, store->dir, KEY_STORE_CONFIRMED) ||
           read_recovery_in(store, store->dir, KEY_STORE_RECOVERY);
}

int key_store_unlock(struct key_store *store, struct errmsg *msg)
{
    store->vaults = ARENA_NEW(&store->arena, struct vault, store->n);
    for (size_t i = 0; i < store->n; i++) {
        store->vaults[i] = vault_parse(
            read_text(store, key_store_path(store, store->configs[i],
                                            KEY_STORE_VAULT)),
            &store->arena);
    }
    if (!find_recovery(store) &&
        getrandom(&store->recovery, sizeof store->recovery, 0) !=
            sizeof store->recovery) {
        return server_files_describe(-EIO, "getrandom", msg);
    }
    (void)open_vaults(store);
    store->is_confirmed |=
        has_text(store, KEY_STORE_CONFIRMED,
                 key_store_print_recovery(&store->recovery, &store->arena));
    return 0;
}

int key_store_save_recovery(struct key_store *store, struct errmsg *msg)
{
    const char *text =
        key_store_print_recovery(&store->recovery, &store->arena);
    int rc = put(store, KEY_STORE_RECOVERY, text, msg);

    return rc == 0 && store->is_confirmed
               ? put(store, KEY_STORE_CONFIRMED, text, msg)
               : rc;
}

/* --------------------------------------------------------------- gathering */

/* One place's version of a file. */
struct version {
    const char *text; /* NULL: the place has none */
    bool is_intact;
    struct timespec time; /* of its last change; zero: it is not to prevail */
};

/* A rename counts as a change, because the owner may replace a link so. */
static struct version read_version(struct key_store *store,
                                   const char *dir,
                                   const char *name,
                                   bool may_prevail)
{
    const char *path = key_store_path(store, dir, name);
    struct version version = { .text = read_text(store, path) };
    struct stat status;

    version.is_intact =
        version.text != nullptr && server_copies_is_intact(path);
    if (may_prevail && lstat(path, &status) == 0 && S_ISREG(status.st_mode)) {
        version.time = status.st_ctim;
    }
    return version;
}

/* A vault is newer than the store if the disks have been in another machine. */
static struct version sealed_version(struct key_store *store,
                                     size_t index,
                                     enum vault_item item)
{
    const char *text = store->vaults[index].items[item];
    struct version version = { .text = text, .is_intact = text != nullptr };
    struct stat status;

    if (store->is_idle &&
        stat(key_store_path(store, store->configs[index], KEY_STORE_VAULT),
             &status) == 0) {
        version.time = status.st_mtim;
    }
    return version;
}

static bool is_better(const struct version *a, const struct version *b)
{
    if (a->text == nullptr || b->text == nullptr) {
        return a->text != nullptr;
    }
    if (a->is_intact != b->is_intact) {
        return a->is_intact;
    }
    return a->time.tv_sec != b->time.tv_sec ? a->time.tv_sec > b->time.tv_sec
                                            : a->time.tv_nsec > b->time.tv_nsec;
}

/* The key file `*best` gets the keys of all versions, so that no date costs
 * one. Data may be encrypted with those in `sealed`, so they keep their
 * numbers. */
static void complete_keys(struct key_store *store,
                          const struct version *versions,
                          size_t n,
                          const struct version *sealed,
                          const char **best)
{
    if (sealed->is_intact) {
        *best = key_merge(*best, sealed->text, true, &store->arena);
    }
    for (size_t i = 0; i < n; i++) {
        if (versions[i].is_intact) {
            *best = key_merge(*best, versions[i].text, false, &store->arena);
        }
    }
}

static int gather(struct key_store *store,
                  enum vault_item item,
                  struct errmsg *msg)
{
    /* A disk that has missed the conversion has outdated files. */
    bool is_first = store->is_export ||
                    server_files_is_missing(
                        key_store_path(store, store->dir, NODE_FILES_KEYS));
    const char *name = key_store_names[item];
    struct version *versions =
        ARENA_NEW(&store->arena, struct version, 1 + 2 * store->n);
    const struct version *best = versions;
    struct version sealed = { 0 };
    size_t n = 0;

    versions[n++] = store->is_export
                        ? (struct version){ 0 }
                        : read_version(store, store->dir, name, true);
    for (size_t i = 0; i < store->n; i++) {
        versions[n++] =
            read_version(store, store->configs[i], name,
                         is_first || vault_is_open(&store->vaults[i]));
        versions[n] = sealed_version(store, i, item);
        sealed = is_better(&versions[n], &sealed) ? versions[n] : sealed;
        n++;
    }
    for (size_t i = 1; i < n; i++) {
        best = is_better(&versions[i], best) ? &versions[i] : best;
    }
    if (best->text == nullptr) {
        errmsg_set(msg,
                   "%s is not on this machine, and the disks at hand do not "
                   "yield it: add a further disk, or give the right recovery "
                   "key with --recovery-key FILE",
                   name);
        return -ENOKEY;
    }
    store->items[item] = best->text;
    if (item == VAULT_DATA_KEYS) {
        complete_keys(store, versions, n, &sealed, &store->items[item]);
    }
    if (!store->is_idle && !versions[0].is_intact &&
        !server_files_is_missing(key_store_path(store, store->dir, name))) {
        return 0;
    }
    return put(store, name, store->items[item], msg);
}

/* The data keys come last, because their file marks the store as complete. */
int key_store_gather(struct key_store *store, struct errmsg *msg)
{
    int rc = 0;

    for (enum vault_item i = 0; i <= VAULT_DATA_KEYS && rc == 0; i++) {
        rc = gather(store, i, msg);
    }
    store->items[VAULT_CONFIRMED] = store->is_confirmed ? "confirmed" : "";
    return rc;
}
