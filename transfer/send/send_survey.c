/* Reads what must be known before the plan is written: which files are
 * encrypted, how much data there is, and how to create the new inodes. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "proto/wire.h"

#include "client/api/snapshot_find.h"
#include "client/bulk/changes.h"
#include "client/bulk/inspect.h"
#include "transfer/send/send_impl.h"

/* Sending so much costs less than a request for the changed ranges. */
constexpr unsigned SMALL_FILE_SIZE = 16384;

constexpr int NEAR_MS = 15;

struct survey {
    struct sender *sender; /* borrowed */
    pthread_mutex_t lock;  /* guards the plan's texts, and what follows */
    size_t n_done;
    uint32_t *detailed; /* owned: the nodes that need a request of their own */
    size_t n_detailed;
};

bool send_get_range(const struct send_inode *inode,
                    size_t index,
                    struct send_range *ret_range)
{
    if (index < inode->n_ranges) {
        *ret_range = inode->ranges[index];
        return true;
    }
    *ret_range = (struct send_range){
        0, index == 0 && inode->is_one_range ? inode->size : 0, false
    };
    return ret_range->end > 0;
}

static int note_attr_locked(struct survey *survey,
                            size_t index,
                            const Gabion__Attr *attr)
{
    struct sender *sender = survey->sender;
    struct stream_node *node = &sender->plan.nodes[index];
    struct send_inode *inode = &sender->inodes[index];
    /* The spare also describes the nodes before the start. */
    bool has_data =
        inode->has_other_data && (index >= sender->start.node ||
                                  (sender->config->is_stored && !node->is_new));
    int rc = 0;

    inode->size = attr->size;
    node->rdev = attr->rdev;
    node->is_volume = (node->is_new || index == 0) && S_ISDIR(node->type) &&
                      ino_realm(attr->parent) != ino_realm(attr->ino);
    node->is_encrypted = (attr->policy & POLICY_ENCRYPTED) != 0;
    sender->plan.has_encrypted_files |=
        node->is_encrypted && S_ISREG(node->type);
    if (has_data && (attr->size <= SMALL_FILE_SIZE ||
                     (node->is_new && attr->allocated >= attr->size))) {
        inode->is_one_range = true;
    } else if ((has_data || (node->is_new && S_ISLNK(node->type))) &&
               (rc = ARRAY_GROW(&survey->detailed, survey->n_detailed)) == 0) {
        survey->detailed[survey->n_detailed++] = (uint32_t)index;
    }
    return rc;
}

static int read_attrs(void *context, size_t first, size_t n)
{
    struct survey *survey = context;
    const struct sender *sender = survey->sender;
    const struct send_config *config = sender->config;
    struct inspection inspection = { .snapshot = config->snapshot->number };
    size_t nodes[PARALLEL_CHUNK_MAX] = { 0 };
    int64_t start_ms = clock_mono_ms();
    int rc;

    for (size_t i = first; i < first + n; i++) {
        if (sender->plan.nodes[i].has_contents) {
            nodes[inspection.n] = i;
            inspection.inos[inspection.n++] = sender->inodes[i].ino;
        }
    }
    rc = inspect_all(bulk_meta(config->client), &inspection);
    (void)pthread_mutex_lock(&survey->lock);
    for (size_t i = 0; rc == 0 && i < inspection.n; i++) {
        const Gabion__InodeInfo *info = inspection.infos[i];

        rc = info->error != 0 ? -info->error
                              : note_attr_locked(survey, nodes[i], info->attr);
    }
    survey->sender->is_near |=
        inspection.n > 0 && clock_mono_ms() - start_ms < NEAR_MS;
    survey->n_done += n;
    if (config->progress != nullptr) {
        progress_show(config->progress, survey->n_done, sender->n_inodes,
                      "reading attributes");
    }
    (void)pthread_mutex_unlock(&survey->lock);
    inspect_clear(&inspection);
    return rc;
}

static int append(struct send_inode *inode, struct send_range range)
{
    int rc = ARRAY_GROW(&inode->ranges, inode->n_ranges);

    if (rc == 0) {
        inode->ranges[inode->n_ranges++] = range;
    }
    return rc;
}

/* A resent file keeps no byte of the base. */
static int fill_gap(struct send_inode *inode, uint64_t end)
{
    uint64_t start =
        inode->n_ranges > 0 ? inode->ranges[inode->n_ranges - 1].end : 0;

    return inode->is_resent && start < end
               ? append(inode, (struct send_range){ start, end, true })
               : 0;
}

/* A changes_range_cb for a `struct send_inode`. */
static int add_range(void *inode, const Gabion__ChangedRange *range)
{
    int rc = fill_gap(inode, range->offset);

    return rc != 0
               ? rc
               : append(inode, (struct send_range){
                                   range->offset, range->offset + range->length,
                                   range->is_hole });
}

static int read_ranges(const struct sender *sender, size_t node)
{
    const struct send_config *config = sender->config;
    struct send_inode *inode = &sender->inodes[node];
    const struct changes_file file = {
        .ino = inode->ino,
        .older = sender->plan.nodes[node].is_new || inode->is_resent
                     ? 0
                     : config->base->number,
        .newer = config->snapshot->number,
    };
    int rc =
        changes_visit_ranges(bulk_meta(config->client), file, add_range, inode);

    return rc != 0 ? rc : fill_gap(inode, inode->size);
}

static void mark_whole(struct sender *sender)
{
    for (size_t i = 0; i < sender->n_inodes; i++) {
        const struct send_inode *inode = &sender->inodes[i];
        struct stream_node *node = &sender->plan.nodes[i];
        struct send_range range;
        uint64_t size = 0;

        for (size_t j = 0; send_get_range(inode, j, &range); j++) {
            size += range.end - range.start;
        }
        node->is_whole =
            inode->has_other_data && !node->is_new && size == inode->size;
    }
}

static int read_target(struct survey *survey, size_t node)
{
    struct sender *sender = survey->sender;
    const struct snapshot_inode link = { sender->config->snapshot->number,
                                         { .ino = sender->inodes[node].ino } };
    char target[PATH_MAX + 1];
    int rc = bulk_read_link(bulk_meta(sender->config->client), link.snapshot,
                            link.attr.ino, target);

    if (rc != 0 || strlen(target) > SYMLINK_LENGTH_MAX) {
        return rc != 0 ? rc : -EPROTO;
    }
    (void)pthread_mutex_lock(&survey->lock);
    sender->plan.nodes[node].target =
        stream_plan_keep(&sender->plan, wire_text(target));
    (void)pthread_mutex_unlock(&survey->lock);
    return sender->plan.nodes[node].target != nullptr ? 0 : -ENOMEM;
}

static int read_details(void *context, size_t index)
{
    struct survey *survey = context;
    size_t node = survey->detailed[index];

    if (bulk_is_interrupted(bulk_meta(survey->sender->config->client))) {
        return -EINTR;
    }
    return S_ISLNK(survey->sender->plan.nodes[node].type)
               ? read_target(survey, node)
               : read_ranges(survey->sender, node);
}

static struct meter_amount measure(const struct sender *sender)
{
    struct meter_amount total = { 0 };
    uint64_t offset = sender->start.offset;

    for (size_t i = sender->start.node; i < sender->n_inodes; i++) {
        struct send_range range;

        for (size_t j = 0; send_get_range(&sender->inodes[i], j, &range); j++) {
            if (!range.is_hole && range.end > offset) {
                total.size += range.end - MAX(range.start, offset);
            }
        }
        total.n_files += sender->plan.nodes[i].has_contents;
        offset = 0;
    }
    return total;
}

int send_survey(struct sender *sender)
{
    struct survey survey = { .sender = sender,
                             .lock = PTHREAD_MUTEX_INITIALIZER };
    int rc = parallel_for_chunks(PARALLEL_READS, sender->n_inodes, read_attrs,
                                 &survey);

    if (rc == 0) {
        rc = parallel_for_on(PARALLEL_READS, survey.n_detailed, read_details,
                             &survey);
    }
    if (rc == 0) {
        mark_whole(sender);
    }
    free(survey.detailed);
    meter_init(&sender->meter, sender->config->progress, measure(sender));
    sender->plan.data_size = sender->meter.total.size;
    return rc;
}
