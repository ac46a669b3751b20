/* Whole-file access, for a front end that has no kernel above it and treats
 * files as values: it replaces a file in one step and reads one version of it.
 * docs/design/client.md describes the design.
 *
 * Connect with fs_connect() (client/api/fs.h). Inodes are named by number,
 * starting from fs_root(), and need no references. Symbolic links are never
 * followed. The library checks no permissions. These calls may be mixed with
 * those of fs.h, under its rules for threads, unless `whole_files_only` is set.
 *
 * Consistency. Every change is atomic, durable on return, and applied exactly
 * once. Every read reflects all changes that any client had completed before
 * the call. With `whole_files_only`, a directory's size, times and link count
 * may lack this client's own changes of its entries.
 *
 * Threads. All functions block and are thread-safe, also within one directory.
 * One reader or draft is used by one thread at a time.
 *
 * Errors. Any function may return:
 *   -ENOENT        The name, or the directory that was passed, does not exist.
 *   -ENOTDIR       An inode that must be a directory is something else.
 *   -ENAMETOOLONG  A name has more than 255 bytes.
 *   -EINVAL        A name is empty, "." or "..", or contains a slash.
 *   -EUCLEAN       A condition does not hold (FS_CONDITION_FAILED).
 *   -E2BIG         An annotation exceeds FS_ANNOTATION_MAX.
 * After these errors, and those listed with each function, a change has not
 * been applied. After the following ones its outcome is unknown: -ETIMEDOUT,
 * -EHOSTUNREACH, -EINTR, -EIO, -ENOSPC, -EROFS, -EACCES, -ENOKEY, -EPROTO,
 * -ENOMEM */
#pragma once

#include <errno.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "cluster/meta/property_table.h"
#include "common/err.h"

#include "client/api/fs.h"

struct cluster_map;

constexpr int FS_CONDITION_FAILED = -EUCLEAN;

constexpr unsigned FS_ANNOTATION_MAX = 512u << 10;

/* Opaque bytes that belong to an inode. Mounts show them only to root. An
 * inode without an annotation has one of size 0. */
struct fs_annotation {
    const uint8_t *data;
    size_t size;
};

/* The content version of every file that fs_draft_publish() creates. */
constexpr unsigned FS_CONTENT_PUBLISHED = 1;

/* The values are stored, and are those of proto/metadata.proto. */
enum fs_retention_mode {
    FS_RETENTION_NONE,
    FS_RETENTION_GOVERNANCE, /* the period can be bypassed */
    FS_RETENTION_COMPLIANCE,
};

enum fs_legal_hold {
    FS_HOLD_UNSET,
    FS_HOLD_OFF,
    FS_HOLD_ON,
};

/* A file is *retained* while its period runs or its hold is on. The shard then
 * refuses with -EPERM to change or move it, and mounts cannot remove it. All
 * zeros: the file has no retention. */
struct fs_retention {
    enum fs_retention_mode mode;
    enum fs_legal_hold hold;
    int64_t until_ms; /* the end of the period, since the epoch */
    /* Unless this is 0, no client can remove the retained file's last name, or
     * a name in this directory. */
    uint64_t anchor;
};

static inline bool fs_retention_is_set(const struct fs_retention *retention)
{
    return retention->mode != FS_RETENTION_NONE ||
           retention->hold != FS_HOLD_UNSET;
}

/* An inode at one moment. */
struct fs_info {
    uint64_t ino;
    /* Files: rises when the bytes change, and at no other time. */
    uint64_t content_version;
    /* Rises when a client sets attributes or xattrs. */
    uint64_t attr_version;
    uint64_t size; /* directories: the number of entries */
    int64_t mtime_ns;
    int64_t ctime_ns;
    /* When it was last renamed, linked by a mount or restored from the trash.
     * It is 0 if that is not recorded. */
    int64_t arrived_ns;
    mode_t mode; /* type and permissions */
    uid_t uid;
    gid_t gid;
    uint32_t n_links;
    uint32_t shard;      /* the shard that stores the inode */
    uint32_t policy;     /* see common/object/policy.h */
    uint32_t file_flags; /* see common/file_flags.h */
    bool has_xattrs;
    struct fs_annotation annotation; /* owned, unless stated otherwise */
    struct fs_retention retention;
    bool is_retained;   /* for a directory: it has a firm pin */
    uint32_t loose_pin; /* not 0: see fs_whole_loosen_pin() */
};

/* Free the annotation and zero the struct. Functions zero their `ret_info` when
 * they fail, so this is safe after any call. */
void fs_info_clear(struct fs_info *info);

/* A name in a directory. */
struct fs_name {
    uint64_t parent;
    const char *name; /* borrowed */
};

/* What a name must refer to for a change of it to be applied. */
struct fs_condition {
    enum {
        FS_IF_ANY,     /* anything, or nothing */
        FS_IF_ABSENT,  /* nothing */
        FS_IF_CONTENT, /* `ino`, which has `content_version` */
    } kind;
    uint64_t ino;
    uint64_t content_version;
};

/* A POSIX ACL as in common/acl.h, or with size 0, none. */
struct fs_acl {
    uint8_t *data;
    size_t size;
};

/* The properties of a new inode. No umask applies. A directory inherits its
 * parent's default ACL and setgid group, but a file does not. */
struct fs_properties {
    mode_t mode; /* permissions only */
    uid_t uid;
    gid_t gid;
    struct fs_annotation annotation; /* borrowed */
    struct fs_retention retention;   /* only for fs_draft_publish() */
    /* Drafts only; borrowed, and not minimal. */
    struct fs_acl acl;
};

/* The newest known cluster map, which is at most a few seconds old. The caller
 * releases it with cluster_map_unref(). Does not block. */
struct cluster_map *fs_whole_map(struct client *client);

/* Query the nodes that store the map, so that fs_whole_map() returns the newest
 * one that they have. Takes some RPCs, and a fraction of a second for each node
 * that is down. */
void fs_whole_refresh_map(struct client *client);

/* ----------------------------------------------------------------- lookups */

/* Get an inode that has a name, by number. A cached directory costs no RPC. */
MUST_CHECK int fs_whole_stat(struct client *client,
                             uint64_t ino,
                             struct fs_info *ret_info);

/* Get the inode, of any type, that a name refers to. A cached directory costs
 * no RPC, and a file in the shard of its directory costs one. */
MUST_CHECK int fs_whole_lookup(struct client *client,
                               struct fs_name name,
                               struct fs_info *ret_info);

/* Get the number of a directory in order to list it. This costs at most one
 * RPC, also for a directory in another shard than its name. */
MUST_CHECK int fs_whole_find_directory(struct client *client,
                                       struct fs_name name,
                                       uint64_t *ret_ino);

/* Follow the first `length` bytes of `path` from the directory `start`. The
 * path consists of names of directories with single slashes between them, and
 * may be empty. `*ret_ino` is the directory reached: after -ENOENT or -ENOTDIR,
 * the last one that exists. */
MUST_CHECK int fs_whole_walk(struct client *client,
                             uint64_t start,
                             const char *path,
                             size_t length,
                             uint64_t *ret_ino);

/* ---------------------------------------------------------------- listings */

constexpr unsigned FS_LIST_LIMIT_MAX = 1024;

struct fs_list_query {
    uint64_t directory;
    const char *from;   /* names at or above this, in byte order; NULL: all */
    const char *prefix; /* names that start with this; NULL: all */
    uint32_t limit;     /* 1..FS_LIST_LIMIT_MAX */
    uint32_t annotation_max; /* cut longer annotations to this; 0: never */
    bool wants_directory;    /* see fs_listing.directory */
    /* Entries whose inodes are in other shards cost one more round trip, which
     * they share. This chooses those that need more than their number and type.
     * NULL: all but directories. With `whole_files_only`, directories that have
     * entries are cached. Their size may then omit files that this client has
     * added, but never counts a removed entry. */
    bool (*needs_info)(void *context, const char *name, mode_t type);
    void *context; /* borrowed, for `needs_info` */
};

struct fs_list_entry {
    const char *name;
    /* Unless the query needs it, only `ino`, `shard` and the type in `mode` may
     * be set. `n_links` is then 0, and fs_whole_stat() returns the rest. */
    struct fs_info info;
    bool is_annotation_cut;
};

/* A page of a directory, in byte order of the names, without "." and "..". It
 * owns all that its entries point to. */
struct fs_listing {
    struct fs_list_entry *entries;
    size_t n_entries; /* may be below the limit, but is 0 only at the end */
    bool is_end;      /* no further name matches */
    /* With `wants_directory`: the directory itself. */
    struct fs_info directory;
};

/* Read one page, at a cost that does not depend on the size of the directory.
 * `from` and `prefix` may be any strings. `*ret_listing` is zeroed on failure.
 */
MUST_CHECK int fs_whole_list(struct client *client,
                             const struct fs_list_query *query,
                             struct fs_listing *ret_listing);
void fs_listing_clear(struct fs_listing *listing);

constexpr unsigned FS_LIST_AHEAD_MAX = 16;

/* Run a valid query concurrently on 1..FS_LIST_AHEAD_MAX directories in place
 * of its own. A page that could not be read is zeroed, so its `entries` are
 * NULL. fs_whole_list() then returns that page or the error. */
void fs_whole_list_ahead(struct client *client,
                         const struct fs_list_query *query,
                         const uint64_t *directories,
                         size_t n,
                         struct fs_listing *ret_listings);

/* ----------------------------------------------------------------- reading */

/* One version of a file's content. It stays readable if the file is replaced or
 * removed, or if the cluster moves its data. */
struct fs_reader;

/* The bytes that a reader is expected to read. */
struct fs_span {
    uint64_t offset;
    uint64_t length; /* 0: any */
};

#define FS_ANY_SPAN ((struct fs_span){ 0 })

/* Open the inode that a name refers to. It may be of any type, but only a
 * regular file can be read. A small file costs one RPC, including its data.
 * Reads outside `expected` may cost another. */
MUST_CHECK int fs_reader_open(struct client *client,
                              struct fs_name name,
                              struct fs_span expected,
                              struct fs_reader **ret_reader);
void fs_reader_close(struct fs_reader *reader); /* NULL is allowed */

/* The inode when it was opened. Borrowed until the reader is closed. */
const struct fs_info *fs_reader_info(const struct fs_reader *reader);

/* Announce that no bytes from `end` on will be read, so that read-ahead stops
 * there. The default is the end of the file. */
void fs_reader_set_end(struct fs_reader *reader, uint64_t end);

/* Read exactly `size` bytes. Holes are zeros.
 * Errors: -ESTALE a mount has changed the file in place and the bytes of this
 *         version are gone; -EINVAL the range exceeds the file */
MUST_CHECK int fs_reader_read(struct fs_reader *reader,
                              uint64_t offset,
                              void *data,
                              size_t size);

/* ----------------------------------------------------------------- writing */

/* A new file that is written from start to end and has no name yet. It may take
 * any time. If it is freed unpublished, or the process dies, the cluster
 * reclaims its space. After a failure to append, it can only be freed. */
struct fs_draft;

/* Begin a file with the shard, realm and storage policy of `directory`. If the
 * file's own directory does not exist yet, pass the nearest ancestor. */
MUST_CHECK int fs_draft_new(struct client *client,
                            uint64_t directory,
                            struct fs_draft **ret_draft);
void fs_draft_free(struct fs_draft *draft); /* NULL is allowed */

/* Before the first byte, announce the slot that the file's own directory will
 * have. A file in another shard than its directory is slower to look up. */
void fs_draft_set_slot(struct fs_draft *draft, unsigned slot);

/* Announce how many bytes will be written, before the first one. This only
 * affects the block size. */
void fs_draft_expect(struct fs_draft *draft, uint64_t size);

/* Append bytes. Blocks while the client's memory for file data is in use.
 * Errors: -EFBIG */
MUST_CHECK int fs_draft_write(struct fs_draft *draft,
                              const void *data,
                              size_t size);

/* Bytes of one version of a file. */
struct fs_range {
    uint64_t ino;
    uint64_t content_version;
    uint64_t offset;
    uint64_t length; /* may be 0 */
};

/* Append ranges of other files. Ranges with the draft's shard, realm and policy
 * are shared, hundreds per RPC; others are copied. To keep a source readable
 * even if it is removed meanwhile, keep a reader of it open.
 * Errors: -ESTALE a source no longer exists in that version; -EINVAL a range
 *         exceeds its file; -EFBIG */
MUST_CHECK int fs_draft_append(struct fs_draft *draft,
                               const struct fs_range *ranges,
                               size_t n_ranges);

/* Make the data durable, then give the file a name if `condition` holds,
 * replacing any non-directory. The directory need not be the draft's. Nothing
 * can be appended afterwards. After -ENOENT, -EISDIR or a failed condition, the
 * call may be repeated with any arguments. `ret_info` may be NULL, and gets no
 * annotation.
 * Errors: -EISDIR the name refers to a directory; -EXDEV the directory is in
 *         another realm than the draft */
MUST_CHECK int fs_draft_publish(struct fs_draft *draft,
                                struct fs_name name,
                                struct fs_condition condition,
                                const struct fs_properties *properties,
                                struct fs_info *ret_info);

uint64_t fs_draft_size(const struct fs_draft *draft);

/* ------------------------------------------------------------------ quotas */

/* The other calls ignore quotas, since the caller may need new files in order
 * to delete old ones. It charges the files that it creates for its users. */
struct quota_charge;

struct fs_growth {
    uint64_t directory; /* of the new file, or its nearest ancestor */
    uint64_t from; /* a directory whose files of this owner it replaces, or 0 */
    uid_t uid;
    gid_t gid;
    uint64_t size;
};

bool fs_whole_has_quotas(struct client *client);

/* Reserve room for a file, and end that when it has been published or has
 * failed. The latter accepts NULL. Errors: -EDQUOT */
MUST_CHECK int fs_whole_charge(struct client *client,
                               const struct fs_growth *growth,
                               struct quota_charge **ret_charge);
void fs_whole_end_charge(struct quota_charge *charge);

/* ----------------------------------------------------------------- changes */

/* Remove the name of a non-directory if `condition` holds. Unless it is NULL,
 * `*ret_has_siblings` is set if the directory is known to have other entries.
 * Errors: -EISDIR; -ENOENT there is no such name, with FS_IF_ANY */
MUST_CHECK int fs_whole_remove(struct client *client,
                               struct fs_name name,
                               struct fs_condition condition,
                               bool *ret_has_siblings);

/* Remove the names of several non-directories, hundreds per RPC. Names that do
 * not exist are ignored. After an error, any of the names may remain.
 * Errors: -EISDIR */
MUST_CHECK int fs_whole_remove_all(struct client *client,
                                   uint64_t parent,
                                   const char *const *names,
                                   size_t n_names);

/* Give an additional name to the file `source`, of which `ino` and
 * `content_version` are used, if `condition` holds for that name. The file
 * keeps its attributes and annotation.
 * Errors: -ESTALE the source no longer exists in that version; -EISDIR, -EXDEV
 *         as for fs_draft_publish(); -EMLINK */
MUST_CHECK int fs_whole_link(struct client *client,
                             const struct fs_info *source,
                             struct fs_name name,
                             struct fs_condition condition);

/* As fs_whole_link(), and set the file's `arrived_ns`. */
MUST_CHECK int fs_whole_relink(struct client *client,
                               const struct fs_info *source,
                               struct fs_name name,
                               struct fs_condition condition);

/* Where a directory and its files are stored. */
struct fs_placement {
    unsigned slot; /* see cluster/meta/ino.h */
    uint32_t policy;
};

/* When a new directory may be in another shard than its parent. */
enum fs_spread {
    FS_SPREAD_NEVER,
    FS_SPREAD_IF_LARGE, /* the parent's shard is much larger than the others */
    FS_SPREAD_ALWAYS,
};

/* Choose the slot for a new directory in `parent`. Directories with consecutive
 * turns are spread evenly. FS_SPREAD_NEVER costs no RPC, and the others one for
 * each shard, every ten seconds at most. */
unsigned fs_whole_choose_slot(struct client *client,
                              uint64_t parent,
                              enum fs_spread spread,
                              uint64_t turn);

/* Create a directory. If `placement` is NULL, the directory inherits its
 * parent's policy and gets a shard as on a mount. `ret_info` may be NULL, and
 * gets no annotation. Errors: -EEXIST; -EINVAL no such slot */
MUST_CHECK int fs_whole_mkdir(struct client *client,
                              struct fs_name name,
                              const struct fs_properties *properties,
                              const struct fs_placement *placement,
                              struct fs_info *ret_info);

/* Remove an empty directory. Unless `expected` is NULL, the name must refer to
 * that inode and it must still have that annotation and `attr_version`, or the
 * condition fails. Errors: -ENOTEMPTY */
MUST_CHECK int fs_whole_rmdir(struct client *client,
                              struct fs_name name,
                              const struct fs_info *expected);

/* A change of an annotation, and optionally of the mode and owner. */
struct fs_annotate {
    struct fs_annotation expected; /* borrowed */
    struct fs_properties properties;
    unsigned valid;   /* FS_SET_MODE, _UID, _GID: which of these change */
    bool keeps_ctime; /* and the feed omits it; not with `valid` */
};

/* Replace the inode's annotation if it equals `change->expected`; otherwise the
 * condition fails. */
MUST_CHECK int fs_whole_annotate(struct client *client,
                                 uint64_t ino,
                                 const struct fs_annotate *change);

/* --------------------------------------------------------------- retention */

/* Setting a retention needs `manages_retention` in the client's configuration.
 */
struct fs_retain {
    /* FS_HOLD_UNSET keeps the hold. A retained file keeps its anchor. */
    struct fs_retention retention;
    bool sets_period; /* false: keep `mode` and `until_ms` */
    bool bypasses_governance;
};

/* Change the retention of `file`, of which `ino` and `content_version` are
 * used. A period that is over by the clocks of the nodes ends first.
 * Errors: -EPERM a running period would end earlier or change its mode; -ESTALE
 *         the file no longer exists in that version */
MUST_CHECK int fs_whole_retain(struct client *client,
                               const struct fs_info *file,
                               const struct fs_retain *change);

/* Give a directory a firm pin. No client can rename or lease it then. */
MUST_CHECK int fs_whole_pin(struct client *client, uint64_t directory);

/* Turn a firm pin into a *loose* one, which binds as well, and has a new number
 * in `fs_info.loose_pin`. */
MUST_CHECK int fs_whole_loosen_pin(struct client *client, uint64_t directory);

/* End the pin of a directory if it is still the loose one with this number. */
MUST_CHECK int fs_whole_end_pin(struct client *client,
                                uint64_t directory,
                                uint32_t loose_pin);

/* -------------------------------------------------------------- protection */

enum fs_acl_kind {
    FS_ACL_ACCESS,
    FS_ACL_DEFAULT,
};

/* Get an ACL of the inode. The caller frees `ret_acl->data`. Costs no RPC for
 * an inode without xattrs, and a directory's ACLs are cached with it. */
MUST_CHECK int fs_whole_get_acl(struct client *client,
                                const struct fs_info *info,
                                enum fs_acl_kind kind,
                                struct fs_acl *ret_acl);

/* Lists the rules that a receiver has copied (transfer/carry/carry_rules.h).
 * It begins like a resume token, so no stream has it. Mounts do not list it. */
#define FS_XATTR_COPIED_RULES "trusted.gabion-receive-rules"

/* Find out whether a directory has its own PROPERTY_QUOTA, PROPERTY_TRASH_RULE
 * or PROPERTY_SCHEDULE, which are stored outside its inode.
 * Costs at most one RPC, and needs an administrator's identity. */
MUST_CHECK int fs_whole_has_rule(struct client *client,
                                 uint64_t directory,
                                 enum property property,
                                 bool *ret_has);

/* Ensure that the cluster has a key for encryption. Costs no RPC once it has.
 * Errors, with the reason in `msg`: -ENOKEY */
MUST_CHECK int fs_whole_admit_encryption(struct client *client,
                                         struct errmsg *msg);

/* The encrypted variant of a policy, which may be 0. */
uint32_t fs_whole_encrypted_policy(struct client *client, uint32_t policy);

/* Set the policy of an inode. A file is re-encoded in the background. */
MUST_CHECK int fs_whole_set_policy(struct client *client,
                                   uint64_t ino,
                                   uint32_t policy);

/* Have the data of a file moved to its cold tier, if it has one, and then
 * replace its annotation. No time of the file changes. `info` has the present
 * annotation. Errors: those of fs_whole_annotate() */
MUST_CHECK int fs_whole_make_cold(struct client *client,
                                  const struct fs_info *info,
                                  struct fs_annotation annotation);

uint32_t fs_draft_policy(const struct fs_draft *draft);

/* Give an unpublished draft a policy, not 0, that it keeps in any directory.
 * Bytes that it has under another policy are copied. */
MUST_CHECK int fs_draft_set_policy(struct fs_draft *draft, uint32_t policy);

/* ------------------------------------------------------------------- locks */

/* An advisory mutex among all threads of all clients. It ends with the session,
 * so a client that is cut off for longer than the session timeout loses it
 * without notice. Changes made under it should still have conditions. */
struct fs_mutex;

/* Acquire the mutex number `slot` of a directory. If it `waits`, then at most
 * for the client's timeout. The highest bit of `slot` is ignored.
 * Errors: -ENOLCK; -EBUSY without waiting */
MUST_CHECK int fs_whole_lock(struct client *client,
                             uint64_t directory,
                             uint64_t slot,
                             bool waits,
                             struct fs_mutex **ret_mutex);

/* Release and free the mutex. A failed release is retried in the background.
 * NULL is allowed. */
void fs_whole_unlock(struct fs_mutex *mutex);

/* Wait until each mutex of the directory that is held now has been released.
 * Errors: those of fs_whole_lock() */
MUST_CHECK int fs_whole_await_mutexes(struct client *client,
                                      uint64_t directory);

/* Get the time of the nodes' expiry clock (cluster/time/expiry_clock.h), in
 * nanoseconds since the epoch. Whatever deletes by age must use it. It costs at
 * most one RPC per second, and blocks for about two seconds if nodes are
 * unresponsive. For a timestamp, use clock_real_ns().
 *
 * Errors: -EAGAIN  There is no agreement: delete nothing, and retry later. */
MUST_CHECK int fs_expiry_time(struct client *client, int64_t *ret_ns);

/* Get the agreed time (cluster/time/agreed_time.h), at which periods begin. It
 * measures and blocks only if the last periodic measurement has left none.
 * Errors: -EAGAIN */
MUST_CHECK int fs_agreed_time_cached(struct client *client, int64_t *ret_ns);
