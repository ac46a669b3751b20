/* A short session at one shard, for commands that change the filesystem. It
 * sends no heartbeats, so it expires after a few seconds. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/metadata.pb-c.h"

/* The caller zeroes it and sets the first four members. */
struct shard_session {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    uint32_t shard;
    const char *purpose; /* borrowed: completes "cannot ..." in messages */
    bool is_undo;        /* see SubmitRequest.is_undo */
    uint64_t number;     /* 0: none yet */
    uint64_t sequence;   /* of the last op */
};

/* Open the session. Shard 0 assigns its number. For another shard, the caller
 * first sets `number` to that of a session at shard 0.
 * Errors: those of shard_session_submit() */
MUST_CHECK int shard_session_open(struct shard_session *session,
                                  struct errmsg *msg);

/* Have the shard apply an op. `*ret_ino` is OpResult.ino.
 * Errors, described in `msg`: those of shard_call() and of the op */
MUST_CHECK int shard_session_submit(struct shard_session *session,
                                    Gabion__Op *op,
                                    uint64_t *ret_ino,
                                    struct errmsg *msg);

/* Have the shard apply `n` ops in order. The caller frees `*ret_reply`, which
 * has a result for each. Errors, described in `msg`: -EPROTO; those of
 * shard_call() */
MUST_CHECK int shard_session_submit_all(struct shard_session *session,
                                        Gabion__Op **ops,
                                        size_t n,
                                        Gabion__SubmitReply **ret_reply,
                                        struct errmsg *msg);

/* Close the session, if it has a number. If that fails, it expires. */
void shard_session_close(struct shard_session *session);

/* Like shard_session_submit_all(), in a session that is opened and closed for
 * these ops. `settings` is a session that has not been opened. */
MUST_CHECK int shard_session_run(const struct shard_session *settings,
                                 Gabion__Op **ops,
                                 size_t n,
                                 Gabion__SubmitReply **ret_reply,
                                 struct errmsg *msg);
