/* The trash of a tree as one list of paths. All errors are described in the
 * `msg` that the view was opened with. Its requests follow slots that move. */
#pragma once

#include "cli/admin/tree_path.h"
#include "cli/tree_command.h"
#include "cluster/trash/trash_rules.h"
#include "common/terminal/progress.h"

#include "client/bulk/light_client.h"

struct trash_item {
    Gabion__TrashEntry *entry; /* borrowed from the view's pages */
    char *path;                /* owned */
    uint32_t keep_s;           /* by the rules, if the entry has no end yet */
    bool is_chosen;            /* for the view's user */
};

struct trash_pages {
    Gabion__ReadTrashReply **pages; /* owned */
    size_t n;
};

struct trash_view {
    const struct tree_call *call; /* borrowed */
    struct errmsg *msg;           /* borrowed */
    struct tree_top own;          /* nothing above it is visible */
    struct tree_path top;         /* the first operand */
    int64_t since_ns, before_ns;  /* the options of these names */
    struct light_client client;
    struct trash_rules rules;
    struct progress progress;

    /* Those at, below and above `top`: by path, and then the newest first. */
    struct trash_item *items; /* owned */
    size_t n_items;
    struct trash_pages entries;
    int64_t first_undated_ns; /* private: of those that no known rule keeps */
    struct hash_table directories; /* owned; private */
};

/* Make an empty view without options. The caller sets the path of `top`. */
void trash_view_init(struct trash_view *view,
                     const struct tree_call *call,
                     struct errmsg *msg);

/* Check the command's options and find its path, which need not exist. Close
 * the view also after an error.
 * Errors: -EINVAL; those of tree_path_find() */
MUST_CHECK int trash_view_open(struct trash_view *view,
                               const struct tree_call *call,
                               struct errmsg *msg);
void trash_view_close(struct trash_view *view);

/* Count --before from the nodes' expiry clock instead of the date, as a command
 * that deletes must. Errors: -ERR_NO_AGREED_TIME */
MUST_CHECK int trash_view_use_expiry(struct trash_view *view);

/* The route of a request about the trash to the shard of an inode. */
struct stub_route trash_view_to_inode(struct trash_view *view, uint64_t ino);

/* Read the items afresh. Errors: -ENOMEM, -EPROTO; those of to_shard() */
MUST_CHECK int trash_view_load(struct trash_view *view);

/* Whether the item is at or below `top`, and was removed in the period that the
 * options select. */
bool trash_view_selects(const struct trash_view *view,
                        const struct trash_item *item);

/* Send the times of the chosen items to their shards: see ChangeTrash.entry.
 * Errors: those of to_shard() */
MUST_CHECK int trash_view_store(struct trash_view *view);

/* Apply a change at all shards or, if it has a rule, at that of its directory.
 * One with `undo` goes to shard 0.
 * Errors: those of to_shard() */
MUST_CHECK int trash_view_change(struct trash_view *view,
                                 Gabion__ChangeTrash *change);

/* Append the pages of all entries, or of all rules, to `pages`.
 * Errors: as for trash_view_load() */
MUST_CHECK int trash_view_read(struct trash_view *view,
                               bool lists_rules,
                               struct trash_pages *pages);
void trash_pages_close(struct trash_pages *pages);

/* Append the pages with which all shards reply to a request. Errors: -E2BIG a
 * shard cannot select places; those of trash_view_load() */
MUST_CHECK int trash_view_query(struct trash_view *view,
                                Gabion__ReadTrashRequest request,
                                struct trash_pages *pages);

/* Describe `rc`, unless it is 0 or has been described, and return it. */
int trash_view_fail(const struct trash_view *view, int rc);

/* Find out whether any rule keeps removals. Errors: those of trash_view_read()
 */
MUST_CHECK int trash_find_any_rule(struct trash_view *view, bool *ret_has);

/* Have the shards record removals, or not. Errors: those of trash_view_change()
 */
MUST_CHECK int trash_set_recording(struct trash_view *view, bool is_on);

/* Store a rule. The directory's ancestors are kept as long, since its paths
 * lead through them. Errors: those of trash_view_change() */
MUST_CHECK int trash_put_rule(struct trash_view *view,
                              uint64_t directory,
                              const Gabion__TrashRule *wanted);

/* Have the shards record removals exactly if a rule keeps some.
 * Errors: those of trash_view_change() */
MUST_CHECK int trash_follow_rules(struct trash_view *view);
