/* A mirror's connection to one of its two clusters. Not thread-safe. All errors
 * are described in `msg`. */
#pragma once

#include <limits.h>

#include "cluster/snapshot/snapshot_client.h"

#include "client/api/fs.h"

/* All pointers are borrowed. */
struct site_address {
    char **seeds;
    size_t n_seeds;
    const char *identity; /* NULL: no TLS */
    bool (*is_interrupted)(void);
};

/* Zeroed, it is closed. */
struct site {
    struct site_address address;
    bool is_source;                 /* it owns the seeds, and only reads */
    struct snapshot_client cluster; /* owns `rpc` */
    struct cluster_map *map;        /* counted */
    uint64_t root;                  /* the mirrored directory */
    char path[PATH_MAX]; /* of a source's `root`, when it was opened */
    Gabion__ListSnapshotsReply *list; /* owned; see site_list() */
    struct client *client;            /* owned; see site_connect() */
};

/* The caller closes the site also after an error. Errors: -EHOSTUNREACH */
MUST_CHECK int site_open(struct site *site,
                         const struct site_address *address,
                         uint64_t root,
                         struct errmsg *msg);

/* Likewise for the source of `mirror`, which the site borrows.
 * Errors: also -ESTALE it is another cluster; those of tree_path_resolve() */
MUST_CHECK int site_open_source(struct site *site,
                                const Gabion__Mirror *mirror,
                                bool (*is_interrupted)(void),
                                struct errmsg *msg);

void site_close(struct site *site);

/* Replace `list` by the current snapshots. */
MUST_CHECK int site_list(struct site *site, struct errmsg *msg);

/* Open a session, which acts as the mirror's if the directory requires that. */
MUST_CHECK int site_connect(struct site *site, struct errmsg *msg);
void site_disconnect(struct site *site);

/* Put the hold on these snapshots of `list`, which may be NULL, and then
 * release it from all others. */
MUST_CHECK int site_hold(const struct site *site,
                         char *hold,
                         const Gabion__Snapshot *first,
                         const Gabion__Snapshot *second,
                         struct errmsg *msg);

/* The path below `to` that corresponds to `path`, which is within `from`. */
void site_translate(const char *path,
                    const char *from,
                    const char *to,
                    char ret_path[2 * PATH_MAX]);

/* Whether the directory is the root of a volume. */
bool site_is_volume(const struct site *site);

enum site_access {
    SITE_WRITABLE,
    SITE_DRAINING, /* see ClusterMap.draining */
    SITE_MIRRORED,
};

/* Set which clients may change the volume. `map` stays as it is. */
MUST_CHECK int site_set_access(const struct site *site,
                               enum site_access access,
                               struct errmsg *msg);

/* Send an action for the directory's schedule. */
MUST_CHECK int site_change_schedule(const struct site *site,
                                    Gabion__SnapshotAction action,
                                    Gabion__SnapshotSchedule *schedule,
                                    struct errmsg *msg);

/* receive_find_change() in the directory, which has this path. */
MUST_CHECK int site_find_change(struct site *site,
                                const char *path,
                                const Gabion__Snapshot *snapshot,
                                char **ret_changed,
                                struct errmsg *msg);

/* Whether a received snapshot lacks files that its sender could not read. The
 * site has a session. */
MUST_CHECK int site_has_lost(const struct site *site,
                             const Gabion__Snapshot *snapshot,
                             bool *ret_has);

#define SITE_LOST_TEXT                                                        \
    "lacks files that the source could not read: find them with find -lname " \
    "/dev/null/gabion-lost"
