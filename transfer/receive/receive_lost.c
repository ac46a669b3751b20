#include "transfer/receive/receive_lost.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/terminal/path_print.h"
#include "proto/wire.h"

#include "client/api/snapshot_find.h"
#include "transfer/receive/receive_impl.h"

/* Of the root: "SNAPSHOT/PATH", for receive_lost_attributes(). */
#define ATTRIBUTES_XATTR RECEIVE_LOST_XATTR "-attributes"

struct search {
    struct diff listing;
    pthread_mutex_t lock;      /* guards `lost` */
    struct receive_lost *lost; /* borrowed */
};

int receive_is_placeholder(struct meta_client *meta,
                           uint64_t snapshot,
                           uint64_t ino,
                           bool *ret_is)
{
    char target[PATH_MAX + 1];
    int rc = bulk_read_link(meta, snapshot, ino, target);

    *ret_is = rc == 0 && strcmp(target, RECEIVE_LOST_TARGET) == 0;
    return rc;
}

static int check_name(void *context, size_t index)
{
    struct search *search = context;
    const struct tree *tree = &search->listing.trees[DIFF_GOAL];
    const struct diff_name *name = &search->listing.names[index];
    struct receive_lost *lost = search->lost;
    bool is_lost = false;
    int rc = S_ISLNK(name->inode->type)
                 ? receive_is_placeholder(tree->meta, tree->snapshot,
                                          name->inode->ino, &is_lost)
                 : 0;

    if (is_lost) {
        (void)pthread_mutex_lock(&search->lock);
        rc = ARRAY_GROW(&lost->paths, lost->n_paths);
        if (rc == 0) {
            lost->paths[lost->n_paths] =
                tree_name_path(name->in[DIFF_GOAL], "");
            rc = lost->paths[lost->n_paths++] != nullptr ? 0 : -ENOMEM;
        }
        (void)pthread_mutex_unlock(&search->lock);
    }
    return rc;
}

int receive_lost_is_marked(struct meta_client *meta,
                           struct diff_root root,
                           bool *ret_is_marked)
{
    int rc = bulk_get_xattr(meta, root.snapshot, root.ino, RECEIVE_LOST_XATTR,
                            nullptr);

    *ret_is_marked = rc == 0;
    return rc == -ENODATA ? 0 : rc;
}

int receive_lost_find(struct meta_client *meta,
                      struct diff_root root,
                      struct receive_lost *lost)
{
    const struct diff_root roots[DIFF_SIDES] = { [DIFF_GOAL] = root };
    struct search search = { .lock = PTHREAD_MUTEX_INITIALIZER, .lost = lost };
    int rc = receive_lost_is_marked(meta, root, &lost->is_marked);

    if (rc != 0 || (!lost->is_marked && !lost->is_suspected)) {
        return rc;
    }
    rc = diff_init(&search.listing, meta, roots, nullptr);
    if (rc == 0) {
        rc = parallel_for(search.listing.n_names, check_name, &search);
    }
    diff_close(&search.listing);
    return rc;
}

void receive_lost_clear(struct receive_lost *lost)
{
    for (size_t i = 0; i < lost->n_paths; i++) {
        free(lost->paths[i]);
    }
    free(lost->paths);
    *lost = (struct receive_lost){ 0 };
}

int receive_lost_resolve(const struct receive_lost *lost,
                         struct meta_client *meta,
                         struct diff_root root,
                         uint64_t **ret_inos,
                         size_t *ret_n)
{
    *ret_n = 0;
    *ret_inos = calloc(lost->n_paths + 1, sizeof **ret_inos);
    if (*ret_inos == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < lost->n_paths; i++) {
        struct snapshot_inode found = { root.snapshot, { .ino = root.ino } };
        int rc = 0;

        for (const char *slash = lost->paths[i]; rc == 0 && slash != nullptr;
             slash = strchr(slash + 1, '/')) {
            rc = snapshot_find_child(
                meta, wire_bytes(slash + 1, strcspn(slash + 1, "/")), &found);
        }
        if (rc == 0) {
            (*ret_inos)[(*ret_n)++] = found.attr.ino;
        } else if (rc != -ENOENT && rc != -ENOTDIR) {
            return rc;
        }
    }
    return 0;
}

int receive_lost_attributes(struct meta_client *meta,
                            uint64_t root,
                            const char *goal,
                            char **ret_path)
{
    ProtobufCBinaryData value = { 0 };
    size_t length = strlen(goal);
    int rc = bulk_get_xattr(meta, 0, root, ATTRIBUTES_XATTR, &value);

    *ret_path = nullptr;
    if (rc == 0 && value.len > length && value.data[length] == '/' &&
        memcmp(value.data, goal, length) == 0) {
        *ret_path = strndup((const char *)value.data + length + 1,
                            value.len - length - 1);
        rc = *ret_path != nullptr ? 0 : -ENOMEM;
    }
    free(value.data);
    return rc == -ENODATA ? 0 : rc;
}

/* ---------------------------------------------------------------- receiver */

int receive_mark_attributes(const struct receiver *receiver, const char *path)
{
    const struct receive_config *config = receiver->config;
    struct stream_xattr xattr = { .name = wire_text(ATTRIBUTES_XATTR) };
    struct op_queue queue = { .client = config->client };
    char value[PATH_MAX];
    char *known = nullptr;
    int rc;

    if (config->goal == nullptr) {
        return 0;
    }
    rc = receive_lost_attributes(bulk_meta(config->client), config->root,
                                 config->goal, &known);
    if (rc == 0 && path != nullptr && known == nullptr) {
        (void)snprintf(value, sizeof value, "%s/%s", config->goal, path);
        xattr.value = wire_text(value);
        rc = bulk_set_xattr(&queue, config->root, xattr.name, xattr.value);
    } else if (path == nullptr && known != nullptr) {
        rc = bulk_remove_xattr(&queue, config->root, xattr.name);
    }
    free(known);
    return op_queue_finish(&queue, rc);
}

int receive_mark_lost(const struct receiver *receiver, bool is_marked)
{
    const struct stream_xattr xattr = { wire_text(RECEIVE_LOST_XATTR),
                                        wire_text("1") };
    struct op_queue queue = { .client = receiver->config->client };
    uint64_t root = receiver->config->root;

    return op_queue_finish(
        &queue, is_marked
                    ? bulk_set_xattr(&queue, root, xattr.name, xattr.value)
                    : bulk_remove_xattr(&queue, root, xattr.name));
}

void receive_report_lost(const struct receiver *receiver,
                         const char *path,
                         bool is_file)
{
    struct receive_totals *totals = receiver->totals;
    struct errmsg tree;

    errmsg_set(&tree, "%s@%s", receiver->config->path, receiver->name);
    if (receiver->config->progress != nullptr) {
        progress_clear(receiver->config->progress);
    }
    flockfile(stderr);
    (void)fprintf(stderr, "gabion: %s lacks the %s ", tree.text,
                  is_file ? "file" : "attributes of");
    path_print(path, stderr);
    if (strcmp(path, ".") == 0) {
        (void)fputs(" (with any quotas, trash rules and owners of S3 objects)",
                    stderr);
    }
    (void)fputc('\n', stderr);
    funlockfile(stderr);
    totals->n_lost++;
    errmsg_set(&totals->loss, "%s is incomplete: %" PRIu64 " %s %s", tree.text,
               totals->n_lost,
               totals->n_lost == 1
                   ? "file was unreadable or damaged:"
                   : "files were unreadable or damaged, such as",
               path);
}

/* A rollback brings back the base's placeholders, but not its xattr. */
static int inherit_marker(const struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    const struct diff_root base = { receiver->base->number, config->root,
                                    S_IFDIR };
    bool is_marked;
    int rc =
        receive_lost_is_marked(bulk_meta(config->client), base, &is_marked);

    return is_marked ? receive_mark_lost(receiver, true) : rc;
}

/* The sender's tree may itself have been received with losses. */
static bool brings_placeholder(const struct stream_plan *plan)
{
    for (size_t i = 0; i < plan->n_nodes; i++) {
        const char *target = plan->nodes[i].target;

        if (target != nullptr && strcmp(target, RECEIVE_LOST_TARGET) == 0) {
            return true;
        }
    }
    return false;
}

int receive_review_lost(const struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    const struct diff_root live = { 0, config->root, S_IFDIR };
    struct receive_lost lost = { 0 };
    int rc = brings_placeholder(receiver->feed.plan)
                 ? receive_mark_lost(receiver, true)
             : receiver->base != nullptr ? inherit_marker(receiver)
                                         : 0;

    if (rc == 0 && !config->is_intermediate) {
        rc = receive_lost_find(bulk_meta(config->client), live, &lost);
    }
    for (size_t i = 0; rc == 0 && i < lost.n_paths; i++) {
        receive_report_lost(receiver, lost.paths[i] + 1, true);
    }
    if (rc == 0 && lost.is_marked && lost.n_paths == 0) {
        rc = receive_mark_lost(receiver, false);
    }
    receive_lost_clear(&lost);
    return rc;
}
