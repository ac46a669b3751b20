/* The settings of a client. A front end fills them in, for example from mount
 * options. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "client/ledger/handover_marks.h"

constexpr uint64_t CLIENT_CACHE_SIZE_MIN = (uint64_t)32 << 20;

/* When a read updates the inode's access time: see mount(8). */
enum option_atime {
    ATIME_RELATIVE, /* relatime */
    ATIME_STRICT,   /* strictatime */
    ATIME_NONE,     /* noatime */
};

/* Which shard gets a new directory. */
enum option_dir_placement {
    DIR_PLACEMENT_AUTO,   /* by size and load: client/inode/dir_placement.h */
    DIR_PLACEMENT_SPREAD, /* by depth: client/inode/dir_placement.h */
};

struct client_load;
struct ledger;

/* What `gabion mounts` shows of a client. All pointers are borrowed. */
struct client_description {
    const struct client_load *load; /* NULL: the other members are not set */
    const char *version;
    const char *location; /* the mount point, or the gateway's address */
    bool is_gateway;
    int64_t https_ends_s; /* expiry of a gateway's certificate; 0: none */
};

struct client_config {
    struct client_description description;
    char *const *seeds; /* borrowed: addresses, "host:port" */
    size_t n_seeds;
    const char *subdir;   /* borrowed: "" or a relative path */
    const char *identity; /* borrowed: absolute path, or NULL */
    const char *snapshot; /* borrowed: the one to mount, or NULL */
    const char *snapdir;  /* borrowed: such as ".snapshots"; NULL: none */
    int64_t timeout_ms;   /* after which a call fails */
    bool hard;            /* calls wait until interrupted instead */
    bool repeats_connect; /* so fs_connect() may time out in spite of `hard` */
    bool leases;          /* take exclusive leases of directories */
    int64_t writeback_ms; /* maximum age of dirty data */
    uint64_t cache_size;  /* bytes of memory for file data */
    int64_t attr_ms;      /* how long the kernel may cache attributes */
    int64_t entry_ms;     /* how long it may cache a name without a lease */
    int64_t negative_ms;  /* how long it may cache a failed lookup */
    bool legacy_inode_numbers; /* st_ino is the stored number */
    enum option_dir_placement dir_placement;
    enum option_atime atime;
    bool nodiratime; /* no access times for directories */
    bool read_only;
    /* `subdir` must exist, but the root is the highest directory that the
     * identity may access. */
    bool serves_top;
    bool sync_data; /* every write is durable on return */
    /* Whole-file changes have Op.manages_retention. Only for administrators. */
    bool manages_retention;
    /* The front end reaches inodes only through client/api/fs_whole.h. Changing
     * a name then leaves its directory cached. */
    bool whole_files_only;
    bool is_command; /* it writes only through client/bulk/ */
    /* For client/api/fs_handover.h. */
    struct ledger *ledger; /* borrowed; NULL: nothing outlives a crash */
    /* Borrowed during fs_connect(); may be NULL. What an earlier process of the
     * mount has left. After a crash, fs_connect() needs no node and no file. */
    const struct Gabion__SavedMount *predecessor;
    uint64_t session; /* of a crashed process, which must not be closed */
    uint64_t cluster; /* the id that the cluster must have; 0: any */
    uint64_t root; /* of `subdir`, which may have been renamed; 0: look it up */
};
