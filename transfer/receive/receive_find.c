/* Finds the live inodes of a plan's nodes, level by level from the root. A name
 * is only ever looked up in a directory that was found in this way, so no plan
 * can refer to an inode outside the tree. */
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/acl.h"
#include "common/sorted.h"

#include "client/bulk/bulk.h"
#include "transfer/receive/receive_impl.h"

/* A node, with a key for sorting. */
struct item {
    uint64_t key;
    uint32_t node;
};

struct search {
    struct receiver *receiver; /* borrowed */
    enum stream_side side;
    struct item *items; /* owned */
    size_t n_items;
    size_t first;            /* of the current level */
    _Atomic uint32_t misfit; /* a node that is not as the plan specifies */
};

DEFINE_ORDER(by_key, struct item, item, item->key, item->node);

static int read_has_acl(struct meta_client *meta, struct receive_inode *inode)
{
    int rc = bulk_get_xattr(meta, 0, inode->ino, ACL_XATTR_DEFAULT, nullptr);

    inode->has_acl = rc == 0;
    return rc == -ENODATA ? 0 : rc;
}

/* Either site may have a placeholder where the other has the file. */
static int check_type(const struct receiver *receiver,
                      uint32_t planned,
                      const Gabion__Attr *attr)
{
    bool fits = (attr->mode & S_IFMT) == planned ||
                (S_ISLNK(planned) && S_ISREG(attr->mode));
    int rc = S_ISREG(planned) && S_ISLNK(attr->mode)
                 ? receive_is_placeholder(bulk_meta(receiver->config->client),
                                          0, attr->ino, &fits)
                 : 0;

    return rc == 0 && !fits ? -EUCLEAN : rc;
}

static int note(struct search *search,
                uint32_t node,
                const Gabion__InodeInfo *info)
{
    struct receiver *receiver = search->receiver;
    const Gabion__Attr *attr = info->attr;
    uint32_t type = receiver->feed.plan->nodes[node].type;
    int rc = info->error == 0 ? check_type(receiver, type, attr) : -EUCLEAN;

    if (rc != 0) {
        search->misfit = node;
        return rc;
    }
    receiver->inodes[node] = (struct receive_inode){
        .ino = attr->ino,
        .is_lost = (attr->mode & S_IFMT) != type,
        .size = attr->size,
        .mode = attr->mode & ALLPERMS,
        .uid = attr->uid,
        .gid = attr->gid,
        .policy = attr->policy,
        .has_flags = attr->file_flags != 0,
        .is_retained = attr->is_retained || attr->loose_pin != 0,
        .has_extras = attr->has_xattrs || info->annotation.len > 0,
    };
    return search->side == STREAM_BASE && S_ISDIR(attr->mode) &&
                   attr->has_xattrs
               ? read_has_acl(bulk_meta(receiver->config->client),
                              &receiver->inodes[node])
               : 0;
}

/* Query by number what another shard than the directory's has. */
static int complete(struct meta_client *meta, struct inspection *inspection)
{
    for (size_t i = 0; i < inspection->n; i++) {
        Gabion__InodeInfo *info = inspection->infos[i];

        if (info->error == 0 && inspect_is_partial(info)) {
            inspection->inos[i] = info->attr->ino;
            inspection->names[i] = nullptr;
            inspection->infos[i] = nullptr;
            gabion__inode_info__free_unpacked(info, nullptr);
        }
    }
    return inspect_all(meta, inspection);
}

static int find_chunk(void *context, size_t first, size_t n)
{
    struct search *search = context;
    const struct receiver *receiver = search->receiver;
    const struct item *items = &search->items[search->first + first];
    struct meta_client *meta = bulk_meta(receiver->config->client);
    struct inspection inspection = { .n = n };
    int rc;

    for (size_t i = 0; i < n; i++) {
        const struct stream_name *name =
            stream_plan_name(receiver->feed.plan, items[i].node, search->side);

        inspection.inos[i] = receiver->config->root;
        if (name != nullptr) {
            inspection.inos[i] =
                receiver->inodes[name->parent[search->side]].ino;
            inspection.names[i] = name->text[search->side];
        }
    }
    rc = inspect_all(meta, &inspection);
    if (rc == 0) {
        rc = complete(meta, &inspection);
    }
    for (size_t i = 0; rc == 0 && i < n; i++) {
        rc = note(search, items[i].node, inspection.infos[i]);
    }
    inspect_clear(&inspection);
    return rc;
}

/* The keys are the levels. All that is not a directory comes last. */
static int find_levels(struct search *search)
{
    const struct stream_plan *plan = search->receiver->feed.plan;
    size_t end = 0;
    int rc = 0;

    for (uint32_t i = 0; i < plan->n_nodes; i++) {
        const struct stream_node *node = &plan->nodes[i];

        if (i == 0 || stream_plan_name(plan, i, search->side) != nullptr) {
            search->items[search->n_items++] = (struct item){
                S_ISDIR(node->type) ? node->depth[search->side] : UINT64_MAX, i
            };
        }
    }
    SORT(search->items, search->n_items, by_key);
    for (; rc == 0 && end < search->n_items; search->first = end) {
        while (end < search->n_items &&
               search->items[end].key == search->items[search->first].key) {
            end++;
        }
        rc = parallel_for_chunks(PARALLEL_THREADS, end - search->first,
                                 find_chunk, search);
    }
    return rc;
}

static int check_distinct(struct search *search)
{
    struct item *items = search->items;

    for (size_t i = 0; i < search->n_items; i++) {
        items[i].key = search->receiver->inodes[items[i].node].ino;
    }
    SORT(items, search->n_items, by_key);
    for (size_t i = 1; i < search->n_items; i++) {
        if (items[i].key == items[i - 1].key) {
            search->misfit = items[i].node;
            return -EUCLEAN;
        }
    }
    return 0;
}

int receive_find(struct receiver *receiver, enum stream_side side)
{
    const struct stream_plan *plan = receiver->feed.plan;
    struct search search = { .receiver = receiver,
                             .side = side,
                             .items =
                                 calloc(plan->n_nodes, sizeof(struct item)) };
    int rc;

    free(receiver->inodes);
    receiver->inodes = calloc(plan->n_nodes, sizeof *receiver->inodes);
    rc = search.items != nullptr && receiver->inodes != nullptr
             ? find_levels(&search)
             : -ENOMEM;
    if (rc == 0) {
        rc = check_distinct(&search);
    }
    if (rc == -EUCLEAN) {
        errmsg_set(receiver->msg,
                   "the stream does not fit %s: %s is missing there, or is "
                   "another file",
                   receiver->config->path,
                   stream_plan_path(plan, search.misfit, side).text);
    }
    free(search.items);
    return rc;
}
