#include "ctl/fsck/crossings.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/sorted.h"

/* As in CrossingName and CrossingInode. */
struct name {
    uint64_t ino;
    uint64_t parent;
    uint64_t cookie;
    uint64_t top;
    uint64_t way;
    uint32_t type;
};

struct inode {
    uint64_t ino;
    uint64_t parent;
    int64_t ctime_ns;
    uint32_t type;
    uint32_t nlink;
    uint32_t n_names; /* in its own shard */
};

enum rule {
    RULE_DANGLING, /* an entry refers to a missing inode */
    RULE_TYPE,     /* an entry's type differs from the inode's */
    RULE_NLINK,    /* a file's entries do not match its nlink */
    RULE_PARENT,   /* a directory lacks its single entry */
    RULE_CYCLE,    /* a directory is its own ancestor */
};

/* At most one for each inode and rule. */
struct suspicion {
    uint64_t ino;
    enum rule rule;
    uint32_t n_rounds; /* that have shown it */
    uint64_t version;  /* changes with any of its inputs */
    uint64_t place;    /* a directory with a name of the inode; 0: none */
    uint64_t claimed;  /* by the inode: its type, nlink or parent */
    uint64_t found;    /* the type, or the number, of its names */
    bool is_finding;
};

struct suspicions {
    struct suspicion *list; /* owned */
    size_t n;
};

struct crossings {
    struct name *names; /* owned; of this round, like the next two */
    size_t n_names;
    struct inode *inodes; /* owned */
    size_t n_inodes;
    uint64_t *busy; /* owned */
    size_t n_busy;
    struct suspicions fresh;    /* of this round, by inode and rule */
    struct suspicions retained; /* what is left after the rounds before */
    unsigned n_rounds;          /* that have ended */
};

int crossings_new(struct crossings **ret_crossings)
{
    struct crossings *crossings = calloc(1, sizeof *crossings);

    if (crossings == nullptr) {
        return -ENOMEM;
    }
    *ret_crossings = crossings;
    return 0;
}

void crossings_free(struct crossings *crossings)
{
    if (crossings != nullptr) {
        free(crossings->names);
        free(crossings->inodes);
        free(crossings->busy);
        free(crossings->fresh.list);
        free(crossings->retained.list);
        free(crossings);
    }
}

/* ---------------------------------------------------------------- the lists */

void crossings_begin(struct crossings *crossings)
{
    crossings->n_names = 0;
    crossings->n_inodes = 0;
    crossings->n_busy = 0;
    crossings->fresh.n = 0;
}

static int add_names(struct crossings *crossings,
                     const Gabion__ListCrossingsReply *page)
{
    for (size_t i = 0; i < page->n_name; i++) {
        const Gabion__CrossingName *name = page->name[i];

        if (ARRAY_GROW(&crossings->names, crossings->n_names) != 0) {
            return -ENOMEM;
        }
        crossings->names[crossings->n_names++] =
            (struct name){ .ino = name->ino,
                           .parent = name->parent,
                           .cookie = name->cookie,
                           .top = name->top,
                           .way = name->way,
                           .type = name->type };
    }
    return 0;
}

static int add_inodes(struct crossings *crossings,
                      Gabion__CrossingInode *const *list,
                      size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const Gabion__CrossingInode *inode = list[i];

        if (ARRAY_GROW(&crossings->inodes, crossings->n_inodes) != 0) {
            return -ENOMEM;
        }
        crossings->inodes[crossings->n_inodes++] =
            (struct inode){ .ino = inode->ino,
                            .parent = inode->parent,
                            .ctime_ns = inode->ctime_ns,
                            .type = inode->type,
                            .nlink = inode->nlink,
                            .n_names = inode->n_names };
    }
    return 0;
}

static int add_busy(struct crossings *crossings,
                    const Gabion__ListCrossingsReply *page)
{
    for (size_t i = 0; i < page->n_busy; i++) {
        if (ARRAY_GROW(&crossings->busy, crossings->n_busy) != 0) {
            return -ENOMEM;
        }
        crossings->busy[crossings->n_busy++] = page->busy[i];
    }
    return 0;
}

int crossings_add(struct crossings *crossings,
                  const Gabion__ListCrossingsReply *page)
{
    size_t n = crossings->n_names + crossings->n_inodes + crossings->n_busy +
               page->n_name + page->n_inode + page->n_busy;
    int rc = n <= CROSSINGS_MAX ? add_names(crossings, page) : -EFBIG;

    if (rc == 0) {
        rc = add_inodes(crossings, page->inode, page->n_inode);
    }
    return rc != 0 ? rc : add_busy(crossings, page);
}

/* The inode's shard has not listed it, so that shard holds all its entries.
 */
int crossings_add_attr(struct crossings *crossings, const Gabion__Attr *attr)
{
    Gabion__CrossingInode inode = GABION__CROSSING_INODE__INIT;

    inode.ino = attr->ino;
    inode.type = attr->mode & S_IFMT;
    inode.nlink = attr->nlink;
    inode.n_names = attr->nlink;
    inode.parent = attr->parent;
    inode.ctime_ns = attr->ctime_ns;
    return add_inodes(crossings, &(Gabion__CrossingInode *){ &inode }, 1);
}

/* ----------------------------------------------------------------- in order */

DEFINE_ORDER(by_target, struct name, n, n->ino, n->parent, n->cookie);
DEFINE_ORDER(by_ino, struct inode, inode, inode->ino);
DEFINE_ORDER(by_subject, struct suspicion, what, what->ino, what->rule);

static void sort_lists(struct crossings *crossings)
{
    SORT(crossings->names, crossings->n_names, by_target);
    SORT(crossings->inodes, crossings->n_inodes, by_ino);
    SORT(crossings->busy, crossings->n_busy, by_u64);
}

static bool is_busy(const struct crossings *crossings, uint64_t ino)
{
    return SEARCH(crossings->busy, crossings->n_busy, by_u64, ino) != nullptr;
}

/* What is known of one inode. */
struct group {
    uint64_t ino;
    const struct name *names; /* n of them */
    size_t n;
    const struct inode *inode; /* NULL: not listed */
};

/* Where a walk through both lists is. */
struct walk {
    size_t name;
    size_t inode;
};

/* The next inode that either list has. */
static bool next_group(const struct crossings *crossings,
                       struct walk *walk,
                       struct group *ret_group)
{
    size_t n_names = crossings->n_names - walk->name;
    bool has_inode = walk->inode < crossings->n_inodes;
    const struct name *names =
        n_names > 0 ? &crossings->names[walk->name] : nullptr;
    const struct inode *inode =
        has_inode ? &crossings->inodes[walk->inode] : nullptr;

    if (n_names == 0 && !has_inode) {
        return false;
    }
    *ret_group = (struct group){ .names = names };
    ret_group->ino = n_names == 0 || (has_inode && inode->ino < names->ino)
                         ? inode->ino
                         : names->ino;
    while (ret_group->n < n_names &&
           names[ret_group->n].ino == ret_group->ino) {
        ret_group->n++;
    }
    walk->name += ret_group->n;
    if (has_inode && inode->ino == ret_group->ino) {
        ret_group->inode = inode;
        walk->inode++;
    }
    return true;
}

int crossings_unlisted(struct crossings *crossings,
                       uint64_t **ret_inos,
                       size_t *ret_n)
{
    struct walk walk = { 0, 0 };
    struct group group;
    uint64_t *inos = calloc(crossings->n_names + 1, sizeof *inos);

    if (inos == nullptr) {
        return -ENOMEM;
    }
    *ret_inos = inos;
    *ret_n = 0;
    sort_lists(crossings);
    while (next_group(crossings, &walk, &group)) {
        if (group.inode == nullptr && !is_busy(crossings, group.ino)) {
            inos[(*ret_n)++] = group.ino;
        }
    }
    return 0;
}

/* --------------------------------------------------------------- suspecting */

static uint64_t mix(uint64_t version, uint64_t value)
{
    version = (version ^ value) * 0x9e3779b97f4a7c15u;
    return version ^ version >> 29;
}

static uint64_t version_of_name(const struct name *name)
{
    return mix(mix(mix(mix(name->ino, name->parent), name->cookie), name->top),
               name->way);
}

/* `way` is left out, because changes above a directory do not affect its
 * entries. */
static uint64_t version_of_group(const struct group *group)
{
    const struct inode *inode = group->inode;
    uint64_t version = group->n;

    for (size_t i = 0; i < group->n; i++) {
        version =
            mix(mix(version, group->names[i].parent), group->names[i].cookie);
    }
    return inode == nullptr
               ? version
               : mix(mix(mix(version, inode->nlink), inode->n_names),
                     (uint64_t)inode->ctime_ns);
}

static int suspect(struct crossings *crossings, const struct suspicion *what)
{
    struct suspicions *fresh = &crossings->fresh;

    if (ARRAY_GROW(&fresh->list, fresh->n) != 0) {
        return -ENOMEM;
    }
    fresh->list[fresh->n] = *what;
    fresh->list[fresh->n++].n_rounds = 1;
    return 0;
}

static int check_types(struct crossings *crossings, const struct group *group)
{
    for (size_t i = 0; i < group->n; i++) {
        const struct name *name = &group->names[i];

        if (name->type != group->inode->type) {
            return suspect(crossings, &(struct suspicion){
                                          .ino = group->ino,
                                          .rule = RULE_TYPE,
                                          .version = version_of_group(group),
                                          .place = name->parent,
                                          .claimed = group->inode->type,
                                          .found = name->type });
        }
    }
    return 0;
}

static int check_group(struct crossings *crossings, const struct group *group)
{
    const struct inode *inode = group->inode;
    struct suspicion what = { .ino = group->ino,
                              .version = version_of_group(group),
                              .place = group->n > 0 ? group->names->parent : 0,
                              .found = group->n };
    bool is_right;

    if (inode == nullptr) {
        what.rule = RULE_DANGLING;
        is_right = false;
    } else if (S_ISDIR(inode->type)) {
        what.rule = RULE_PARENT;
        what.claimed = inode->parent;
        is_right = inode->nlink > 0 && group->n == 1 &&
                   group->names->parent == inode->parent;
    } else {
        what.rule = RULE_NLINK;
        what.claimed = inode->nlink;
        what.found += inode->n_names;
        is_right = what.found == what.claimed;
    }
    return is_right ? 0 : suspect(crossings, &what);
}

static int check_groups(struct crossings *crossings)
{
    struct walk walk = { 0, 0 };
    struct group group;
    int rc = 0;

    while (rc == 0 && next_group(crossings, &walk, &group)) {
        if (is_busy(crossings, group.ino)) {
            continue;
        }
        rc = check_group(crossings, &group);
        if (rc == 0 && group.inode != nullptr) {
            rc = check_types(crossings, &group);
        }
    }
    return rc;
}

/* ------------------------------------------------------------------- cycles */

/* The next cross-shard entry above `name`. Returns NULL at the root, if the
 * chain is broken (another rule reports that), or if it is about to change. */
static const struct name *next_up(const struct crossings *crossings,
                                  const struct name *name)
{
    size_t low = 0;
    size_t high = crossings->n_names;

    if (name->top == FILESYSTEM_ROOT || is_busy(crossings, name->ino)) {
        return nullptr;
    }
    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (crossings->names[middle].ino < name->top) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < crossings->n_names && crossings->names[low].ino == name->top
               ? &crossings->names[low]
               : nullptr;
}

/* A cycle is identified by its smallest inode number. */
static int suspect_cycle(struct crossings *crossings, const struct name *first)
{
    struct suspicion what = { .ino = first->ino, .rule = RULE_CYCLE };
    const struct name *name = first;

    do {
        what.version += version_of_name(name);
        what.found++;
        if (name->ino <= what.ino) {
            what.ino = name->ino;
            what.place = name->parent;
        }
        name = next_up(crossings, name);
    } while (name != first);
    return suspect(crossings, &what);
}

/* Walk up from each entry until reaching one that was already visited. If the
 * same walk visited it, there is a cycle. */
static int find_cycles(struct crossings *crossings)
{
    const struct name *names = crossings->names;
    size_t *walks = calloc(crossings->n_names + 1, sizeof *walks);
    int rc = walks != nullptr ? 0 : -ENOMEM;

    for (size_t i = 0; i < crossings->n_names && rc == 0; i++) {
        const struct name *name = S_ISDIR(names[i].type) ? &names[i] : nullptr;

        while (name != nullptr && walks[name - names] == 0) {
            walks[name - names] = i + 1;
            name = next_up(crossings, name);
        }
        if (name != nullptr && walks[name - names] == i + 1) {
            rc = suspect_cycle(crossings, name);
        }
    }
    free(walks);
    return rc;
}

/* ------------------------------------------------------------------- rounds */

/* Find an earlier suspicion among those of this round. */
static struct suspicion *find_again(const struct crossings *crossings,
                                    const struct suspicion *what)
{
    return SEARCH(crossings->fresh.list, crossings->fresh.n, by_subject,
                  .ino = what->ino, .rule = what->rule);
}

/* Keep what is still suspected, and what has been found. */
static void confirm(struct crossings *crossings)
{
    struct suspicions *retained = &crossings->retained;
    size_t n = 0;

    for (size_t i = 0; i < retained->n; i++) {
        struct suspicion what = retained->list[i];
        struct suspicion *again = find_again(crossings, &what);

        if (!what.is_finding && again != nullptr) {
            again->n_rounds = what.n_rounds + 1;
            again->is_finding = again->version == what.version ||
                                again->n_rounds >= CROSSINGS_ROUNDS;
            what = *again;
        }
        if (what.is_finding || again != nullptr) {
            retained->list[n++] = what;
        }
    }
    retained->n = n;
}

/* Later rounds only confirm or clear the suspicions of the first. */
static void end_round(struct crossings *crossings)
{
    SORT(crossings->fresh.list, crossings->fresh.n, by_subject);
    if (crossings->n_rounds++ == 0) {
        crossings->retained = crossings->fresh;
        crossings->fresh = (struct suspicions){ 0 };
    } else {
        confirm(crossings);
    }
}

int crossings_end_round(struct crossings *crossings, bool *ret_is_final)
{
    int rc;

    sort_lists(crossings);
    rc = check_groups(crossings);
    if (rc == 0) {
        rc = find_cycles(crossings);
    }
    if (rc != 0) {
        return rc;
    }
    end_round(crossings);
    *ret_is_final = true;
    for (size_t i = 0; i < crossings->retained.n; i++) {
        *ret_is_final = *ret_is_final && crossings->retained.list[i].is_finding;
    }
    return 0;
}

/* ----------------------------------------------------------------- findings */

size_t crossings_n_findings(const struct crossings *crossings)
{
    return crossings->retained.n;
}

void crossings_describe(const struct crossings *crossings,
                        size_t place,
                        struct errmsg *ret_text)
{
    const struct suspicion *what = &crossings->retained.list[place];

    switch (what->rule) {
    case RULE_DANGLING:
        errmsg_set(ret_text,
                   "directory %" PRIu64
                   ": an entry refers to missing inode %" PRIu64,
                   what->place, what->ino);
        break;
    case RULE_TYPE:
        errmsg_set(ret_text,
                   "directory %" PRIu64 ": an entry has type %" PRIo64
                   ", but its inode %" PRIu64 " has type %" PRIo64,
                   what->place, what->found, what->ino, what->claimed);
        break;
    case RULE_NLINK:
        errmsg_set(ret_text,
                   "inode %" PRIu64 ": nlink %" PRIu64 ", but %" PRIu64
                   " entries in all shards",
                   what->ino, what->claimed, what->found);
        break;
    case RULE_PARENT:
        errmsg_set(ret_text,
                   "directory %" PRIu64 ": parent %" PRIu64 ", but %" PRIu64
                   " entries in other shards, one of them in %" PRIu64,
                   what->ino, what->claimed, what->found, what->place);
        break;
    case RULE_CYCLE:
        errmsg_set(ret_text,
                   "directory %" PRIu64 ": unreachable from the root: its "
                   "ancestors form a cycle with %" PRIu64 " cross-shard links",
                   what->ino, what->found);
        break;
    }
}
