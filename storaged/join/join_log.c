#include "storaged/join/join_log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/object/placement.h"
#include "proto/cluster.pb-c.h"
#include "storaged/state/state_file.h"

#define NAME "joins"

struct join_log {
    int dir; /* owned */
    size_t n;
    Gabion__Node nodes[PLACEMENT_NODES_MAX]; /* the first n: id and joined_ms */
};

static void take_file(struct join_log *log, const Gabion__JoinLog *file)
{
    for (size_t i = 0; i < file->n_node && log->n < PLACEMENT_NODES_MAX; i++) {
        Gabion__Node *node = &log->nodes[log->n++];

        gabion__node__init(node);
        node->id = file->node[i]->id;
        node->joined_ms = file->node[i]->joined_ms;
    }
}

int join_log_open(const char *dir,
                  struct join_log **ret_log,
                  struct errmsg *msg)
{
    struct join_log *log = calloc(1, sizeof *log);
    ProtobufCMessage *file = nullptr;
    struct errmsg why = { "" };
    int rc;

    if (log == nullptr) {
        return -ENOMEM;
    }
    log->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    rc = log->dir < 0
             ? -errno
             : state_file_load(log->dir, NAME, &gabion__join_log__descriptor,
                               &file, &why);
    if (rc != 0 && rc != -ENOENT) {
        errmsg_set(msg, "%s/" NAME ": %s", dir,
                   why.text[0] != '\0' ? why.text : err_text(rc));
        join_log_close(log);
        return rc;
    }
    if (file != nullptr) {
        take_file(log, (const Gabion__JoinLog *)file);
        protobuf_c_message_free_unpacked(file, nullptr);
    }
    *ret_log = log;
    return 0;
}

void join_log_close(struct join_log *log)
{
    if (log != nullptr) {
        if (log->dir >= 0) {
            (void)close(log->dir);
        }
        free(log);
    }
}

/* Return the node's index, or `n` if it is not listed. */
static size_t find(const struct join_log *log, uint32_t node)
{
    size_t i = 0;

    while (i < log->n && log->nodes[i].id != node) {
        i++;
    }
    return i;
}

bool join_log_has(const struct join_log *log, uint32_t node, uint64_t made_ms)
{
    size_t i = find(log, node);

    return i < log->n && log->nodes[i].joined_ms >= made_ms;
}

int join_log_add(struct join_log *log, uint32_t node, uint64_t made_ms)
{
    Gabion__Node *places[PLACEMENT_NODES_MAX];
    Gabion__JoinLog file = GABION__JOIN_LOG__INIT;
    size_t place = find(log, node);

    if (place == PLACEMENT_NODES_MAX) {
        return -ENOSPC;
    }
    if (place == log->n) {
        gabion__node__init(&log->nodes[log->n++]);
    }
    log->nodes[place].id = node;
    log->nodes[place].joined_ms = made_ms;
    for (size_t i = 0; i < log->n; i++) {
        places[i] = &log->nodes[i];
    }
    file.node = places;
    file.n_node = log->n;
    return state_file_save(log->dir, NAME, &file.base);
}
