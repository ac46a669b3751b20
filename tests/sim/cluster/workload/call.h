/* The calls of the programs, and what durability.md promises for each.
 *
 * A change that has succeeded took effect during its call. It comes *at risk*
 * if its mount crashes, may have lost its session, or may be unable to store
 * its data before the change is known to be *safe* at the nodes. It may then
 * take effect late or never. A power cut of the nodes puts no change at risk.
 * Calls last until the run ends. */
#pragma once

#include "tests/sim/cluster/mount/mount.h"
#include "tests/sim/cluster/run/report.h"

enum outcome {
    CALL_RUNNING,
    CALL_DONE,
    CALL_REFUSED,  /* it has no effect */
    CALL_IN_DOUBT, /* it may take effect, also after it has returned */
};

/* The command that has taken a snapshot. */
struct moment {
    unsigned bit; /* for `call.snapshots` */
    int64_t begin_ns;
    int64_t end_ns;
    bool lacks_mounts; /* it has reported that some did not flush */
};

/* All pointers but `text` are borrowed. Times are NEVER until they are known.
 */
struct call {
    char *text;
    const struct mount *mount;
    unsigned life;               /* the mount's `n_losses` */
    const struct moment *moment; /* it reads this snapshot, or NULL */
    enum outcome outcome;
    int64_t begin_ns;
    int64_t end_ns;
    int64_t mount_synced_ns; /* the mount's `synced_ns` at the beginning */
    bool is_sync;            /* fsync(2) */
    bool checks_room;   /* fallocate(2), which fails before any node refuses */
    bool awaits_lock;   /* it may wait for as long as other programs like */
    bool has_own_files; /* it stands for many calls, on files without a model */

    /* The rest is for changes. The caller sets the first group. */
    const struct inode *file; /* whose data it changes, which is not atomic */
    bool is_removal;          /* it removes or replaces a shared name */
    bool is_unopposed;        /* no conflict can refuse it */
    bool destroys_data;       /* it waits even for a shard that is down */
    bool is_fenced;           /* it is made under an expired lock */

    bool is_change;
    bool is_at_risk;
    int64_t assessed_ns; /* when `is_at_risk` was last computed */
    int64_t dirty_ns;    /* since when the mount has unsaved data of `file` */
    int64_t finished_ns; /* `end_ns`, or when `file` was closed */
    int64_t safe_ns;
    unsigned snapshots; /* those that are known to contain it */
    struct call *older; /* among all changes */
};

/* The time, which differs from that of any other event of the model. */
int64_t call_tick(void);

/* Takes `text`. */
struct call *call_begin(const struct mount *mount, char *text);
void call_mark_change(struct call *call);
void call_end(struct call *call, enum outcome outcome);

/* The change precedes all those that begin after this time. */
int64_t call_deadline_ns(const struct call *call);

bool call_is_at_risk(struct call *call);

/* Whether both were made on one mount, without a crash in between. */
bool call_shares_mount(const struct call *a, const struct call *b);

/* The manual promises that the change is now safe, unless it is at risk. */
void call_save(struct call *call);

/* Another client has seen an effect of the change, or found it in a snapshot if
 * `moment` is not NULL. */
void call_reveal(struct call *call, const struct moment *moment);

/* `close` has succeeded for a descriptor that has written to `file`. */
void calls_close(const struct call *close, const struct inode *file);

/* `sync` has succeeded for a descriptor of `inode`, which would have reported
 * any loss since `clean_ns`. */
void calls_sync(const struct call *sync,
                const struct inode *inode,
                int64_t clean_ns);

/* `sync` is a successful syncfs(2). */
void calls_sync_mount(const struct call *sync);

/* `failed` has reported that data of `file` could not be stored. */
void calls_fail(const struct call *failed, const struct inode *file);

enum change_kind {
    CHANGE_OF_DATA,
    CHANGE_REMOVAL,
    CHANGE_OTHER,
    N_CHANGE_KINDS,
};

/* Wait for a change that may be only in its mount. Returns that, or NULL. */
const struct mount *calls_await_change(enum change_kind kind, int64_t until_ns);

/* Save the changes that writeback has had time for. Call it every second. */
void calls_age(void);

/* Whether any change has been at risk. */
bool calls_were_at_risk(void);

/* Since when writeback of `file` on the mount of `call` may have failed without
 * a report to a descriptor that was last synced at `synced_ns`. */
int64_t calls_unreported_ns(const struct call *call,
                            const struct inode *file,
                            int64_t synced_ns);

/* Whether the mount of `call` has had data of `file` at risk, or may have kept
 * it unsaved for `limit_ns`. NULL stands for any file. */
bool calls_were_held_up(const struct call *call,
                        const struct inode *file,
                        int64_t limit_ns);

void call_print(struct call *call, FILE *file);

/* Prints nothing for NEVER. */
void call_print_time(const char *label, int64_t ns, FILE *file);
