/* A place that keeps whole files: a folder, or a prefix in an S3 bucket. A name
 * is "FILE" or "FOLDER/FILE". One thread at a time uses a store.
 *
 * Errors, described in `msg`: -EHOSTUNREACH the server does not reply;
 * -EREMOTEIO it reports a failure; -EACCES; -EKEYEXPIRED; -ENOMEDIUM a file is
 * in cold storage; -EBADMSG the disk cannot read a file; -EINTR; -ENOMEM; those
 * of system calls */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

constexpr unsigned STORE_FILE_SIZE_MAX = 256u << 20;

/* A zeroed buffer is empty. The owner frees `data`. */
struct store_buffer {
    uint8_t *data;
    size_t size;
    size_t capacity;
};

/* Errors: -ENOMEM */
MUST_CHECK int store_buffer_add(struct store_buffer *buffer,
                                const void *data,
                                size_t size);

/* Receives the last component of a name. An error ends the listing. */
typedef int store_entry_cb(void *context, const char *name, uint64_t size);

struct store_range {
    uint64_t offset;
    size_t size; /* > 0 */
};

struct store {
    /* Create or replace a file, atomically and durably.
     * Errors: also -EEXIST the store forbids replacing it */
    int (*put)(struct store *store,
               const char *name,
               const void *data,
               size_t size,
               struct errmsg *msg);
    /* Replace the contents of `buffer` by those of a file.
     * Errors: also -ENOENT; -EFBIG it is larger than `size_max` */
    int (*get)(struct store *store,
               const char *name,
               size_t size_max,
               struct store_buffer *buffer,
               struct errmsg *msg);
    /* Like `get`, for the bytes of a range that exist. If the server ignores
     * ranges, this gets the whole file and sets the offset to 0. */
    int (*get_range)(struct store *store,
                     const char *name,
                     struct store_range *range,
                     struct store_buffer *buffer,
                     struct errmsg *msg);
    /* List the files and folders in `folder` ("": the top), in any order. A
     * missing folder is empty. `visit` may remove the entry that it gets. */
    int (*list)(struct store *store,
                const char *folder,
                store_entry_cb *visit,
                void *context,
                struct errmsg *msg);
    /* Remove a file or an empty folder, if it exists. At the top, this is
     * durable. */
    int (*remove)(struct store *store, const char *name, struct errmsg *msg);
    void (*destroy)(struct store *store);
    char *location; /* owned: in a canonical form */
    char *address;  /* owned: the location with its server; NULL for a folder */
    char *access_key; /* owned: its id; NULL for a folder */
};

/* All pointers are borrowed. Those after `location` may be NULL. */
struct store_config {
    const char *location; /* a path, or "s3://BUCKET[/PREFIX]" */
    const char *endpoint; /* these three: see s3_access.h */
    const char *region;
    const char *credentials;
    bool (*is_interrupted)(void);
    bool creates; /* a missing folder, but not its parent or a bucket */
};

/* Errors: also -EINVAL the configuration is malformed or incomplete */
MUST_CHECK int store_connect(const struct store_config *config,
                             struct store **ret_store,
                             struct errmsg *msg);
void store_disconnect(struct store *store); /* NULL is allowed */

/* What identifies the store: "PATH" or "s3://BUCKET/PREFIX at URL". */
static inline const char *store_address(const struct store *store)
{
    return store->address != nullptr ? store->address : store->location;
}

/* The address of a store that may not exist, or whose keys are missing. It has
 * a server only if `config` has an endpoint. The caller frees it.
 * Errors: -EINVAL, -ENOENT, -ENOMEM */
MUST_CHECK int store_find_address(const struct store_config *config,
                                  char **ret_address);

/* Whether `address` is `wanted`, or adds only the server to it. */
bool store_address_matches(const char *address, const char *wanted);

/* Whether an error may concern only the file or folder of its call. */
bool store_is_file_error(int rc);
