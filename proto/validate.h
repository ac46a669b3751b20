/* Form checks of everything that comes in from a peer, before its use: lengths,
 * ranges, required fields, names. Meaning (does the inode exist?) is checked
 * where the message is applied. */
#pragma once

#include "common/err.h"
#include "common/object_id.h"
#include "proto/block.pb-c.h"
#include "proto/cluster.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/raft.pb-c.h"

/* Longest name of a directory entry or xattr, and longest xattr value. */
#define NAME_LENGTH_MAX    255u
#define XATTR_VALUE_MAX    65536u
#define SYMLINK_LENGTH_MAX 4095u
#define LINKS_MAX          65000u /* names of a file */
#define BLOCK_LENGTH_MAX   (1u << 20)
#define STRIPES_MAX        (OBJECT_SIZE_MAX / 4096u)
#define METADATA_SLOTS     1024u
#define SHARDS_MAX         64u
#define MAP_CLIENTS_MAX    2048u
#define CLIENT_OPS_MIN     10u
#define CLIENT_BYTES_MIN   ((uint64_t)1 << 20)
#define CLIENT_BYTES_MAX   ((uint64_t)1 << 50)
#define REPLICAS_MAX       15u

/* Most groups in one question. */
#define TERM_CHECK_GROUPS_MAX 1024u

/* Most ops that one op can name as given up. */
#define OP_GIVEN_UP_MAX 512u

/* Most leases that are given back at once. */
#define GIVE_LEASES_MAX 4096u
#define NOTE_READS_MAX  4096u

/* See RenewSharesRequest, RenewSharesReply and GetLayoutRequest. */
#define SHARE_TERM_MS     3000
#define SHARE_RECALLS_MAX 1024u
#define LAYOUTS_ALSO_MAX  64u

/* A transaction's parts, steps of one part, and attributes of its result. */
#define TXN_PARTS_MAX  8u
#define TXN_STEPS_MAX  8u
#define TXN_PLACES_MAX 4u

/* Kinds of TxnStep, as metadata.proto numbers them. */
enum txn_step {
    TXN_STEP_NAME = 1,
    TXN_STEP_INSERT,
    TXN_STEP_LINK,
    TXN_STEP_DROP,
    TXN_STEP_MOVE,
    TXN_STEP_READ,
    TXN_STEP_MOVES
};

/* Most objects in one JudgeObjects, and its verdicts, as metadata.proto numbers
 * them. */
#define JUDGED_OBJECTS_MAX 1024u
enum object_verdict {
    OBJECT_SETTLED = 1,
    OBJECT_ASTRAY,
    OBJECT_GARBAGE,
    OBJECT_UNKNOWN,
    OBJECT_REFUSED
};

/* Each answers 0 or -EINVAL, with what is wrong in `msg` (may be NULL). */
MUST_CHECK int validate_block_key(const Gabion__BlockKey *key,
                                  struct block_key *ret_key,
                                  struct errmsg *msg);
MUST_CHECK int validate_object_id(const ProtobufCBinaryData *bytes,
                                  struct object_id *ret_id,
                                  struct errmsg *msg);
/* An object that a node is asked about, its coding included. */
struct object_info;
MUST_CHECK int validate_stored_object(const Gabion__StoredObject *object,
                                      struct object_info *ret_object,
                                      struct errmsg *msg);
MUST_CHECK int validate_op(const Gabion__Op *op, struct errmsg *msg);
MUST_CHECK int validate_submit(const Gabion__SubmitRequest *request,
                               struct errmsg *msg);

/* What another shard asks for. Of a shard's own ops only TxnPrepare and
 * TxnFinish may come from outside: the receiver checks that. */
MUST_CHECK int validate_txn_request(const Gabion__TxnRequest *request,
                                    struct errmsg *msg);
MUST_CHECK int validate_limits(const Gabion__ClientLimits *limits,
                               struct errmsg *msg);
MUST_CHECK int validate_cluster_map(const Gabion__ClusterMap *map,
                                    struct errmsg *msg);
MUST_CHECK int validate_layout_reply(const Gabion__GetLayoutReply *reply,
                                     struct errmsg *msg);

/* As the page after `after`. */
MUST_CHECK int validate_crossings(const Gabion__ListCrossingsReply *reply,
                                  uint64_t after,
                                  struct errmsg *msg);
MUST_CHECK int validate_name(const ProtobufCBinaryData *name,
                             struct errmsg *msg);
MUST_CHECK int validate_lock(const Gabion__LockFile *lock, struct errmsg *msg);
MUST_CHECK int validate_term_check(const Gabion__TermCheckRequest *request,
                                   struct errmsg *msg);

/* As the answer to a question about `n_groups` groups. */
MUST_CHECK int validate_term_check_reply(const Gabion__TermCheckReply *reply,
                                         size_t n_groups,
                                         struct errmsg *msg);

/* Most objects or inodes in one ListObjects, FindExtents or FindNames. */
#define FIND_MAX 1024u

/* As the answer to a question about what comes after `after` (NULL: all). */
MUST_CHECK int validate_objects_list(const Gabion__ListObjectsReply *reply,
                                     const struct object_id *after,
                                     struct errmsg *msg);
MUST_CHECK int validate_found_extents(const Gabion__FindExtentsRequest *request,
                                      const Gabion__FindExtentsReply *reply,
                                      struct errmsg *msg);
MUST_CHECK int validate_found_names(const Gabion__FindNamesRequest *request,
                                    const Gabion__FindNamesReply *reply,
                                    struct errmsg *msg);

/* What is looked for: in number, in form, ascending. */
MUST_CHECK int validate_find_extents(const Gabion__FindExtentsRequest *request,
                                     struct errmsg *msg);
MUST_CHECK int validate_find_names(const Gabion__FindNamesRequest *request,
                                   struct errmsg *msg);

MUST_CHECK int validate_judge_request(
    const Gabion__JudgeObjectsRequest *request,
    struct errmsg *msg);

/* As the answer to a question about `n_objects` objects. */
MUST_CHECK int validate_judge_reply(const Gabion__JudgeObjectsReply *reply,
                                    size_t n_objects,
                                    struct errmsg *msg);
