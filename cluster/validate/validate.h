/* Structural validation of every message from a peer, before it is used:
 * lengths, ranges, required fields, names. Semantic checks, such as whether an
 * inode exists, are made where the message is applied. */
#pragma once

#include "common/err.h"
#include "common/object_id.h"
#include "proto/block.pb-c.h"
#include "proto/cluster.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/raft.pb-c.h"

/* Longest name of a directory entry or xattr, and longest xattr value. */
constexpr unsigned NAME_LENGTH_MAX = 255;
constexpr unsigned XATTR_VALUE_MAX = 65536;
constexpr unsigned SYMLINK_LENGTH_MAX = 4095;
constexpr unsigned LINKS_MAX = 65000; /* hard links per file */
constexpr unsigned OP_SEEN_MAX = 2;   /* Op.seen */
constexpr unsigned BLOCK_LENGTH_MAX = 1u << 20;
constexpr unsigned STRIPES_MAX = OBJECT_SIZE_MAX / 4096u;
constexpr unsigned METADATA_SLOTS = 1024;
constexpr unsigned LOAN_OBJECTS_MAX = 1024; /* per LendObjects or Clone op */
constexpr unsigned SHARDS_MAX = 128; /* an object id has 7 bits for its shard */
constexpr unsigned MAP_CLIENTS_MAX = 2048;
constexpr unsigned CLIENT_OPS_MIN = 10;
constexpr uint64_t CLIENT_BYTES_MIN = (uint64_t)1 << 20;
constexpr uint64_t CLIENT_BYTES_MAX = (uint64_t)1 << 50;
constexpr unsigned REPLICAS_MAX = 15;

/* Maximum number of groups in one TermCheck request. */
constexpr unsigned TERM_CHECK_GROUPS_MAX = 1024;

/* Maximum number of abandoned ops that one op can list (Op.given_up). */
constexpr unsigned OP_ABANDONED_MAX = 512;

/* Maximum number of leases in one GiveLeases. */
constexpr unsigned GIVE_LEASES_MAX = 4096;
constexpr unsigned NOTE_READS_MAX = 4096;

/* See RenewSharesRequest, RenewSharesReply and GetLayoutRequest. */
constexpr int SHARED_LEASE_TERM_MS = 3000;
constexpr unsigned SHARED_LEASE_RECALLS_MAX = 1024;
constexpr unsigned LAYOUTS_ALSO_MAX = 64;
constexpr unsigned XATTRS_ALSO_MAX = 64;

/* See InspectRequest, ListByNameRequest and Annotate. */
constexpr unsigned ANNOTATION_SIZE_MAX = 512u << 10;
constexpr unsigned INSPECT_QUERIES_MAX = 64;
constexpr unsigned INSPECT_EXTENTS_MAX = 8192;
constexpr unsigned LIST_ENTRIES_MAX = 4096;

/* Of `from` and `prefix`. */
constexpr unsigned LIST_BOUND_SIZE_MAX = NAME_LENGTH_MAX + 1;

/* Maximum parts per transaction, steps per part, and attributes per result. */
constexpr unsigned TXN_PARTS_MAX = 16;
constexpr unsigned TXN_STEPS_MAX = 8;
constexpr unsigned TXN_RESULTS_MAX = 4;

/* Maximum ops and steps of a transaction that is a batch. */
constexpr unsigned TXN_BATCH_OPS_MAX = 256;
constexpr unsigned TXN_BATCH_STEPS_MAX = 1024;

/* Maximum number of inodes in GetAttrRequest.also. */
constexpr unsigned ATTRS_ALSO_MAX = 4096;

/* ReadDir: the limits of `also`, `changed` and `subtree_limit`, and the number
 * of entries that each directory of a subtree counts as, besides its own. */
constexpr unsigned DIRS_ALSO_MAX = 256;
constexpr unsigned DIR_CHANGES_MAX = 4096;
constexpr unsigned SUBTREE_ENTRIES_MAX = 4096;
constexpr unsigned SUBTREE_DIR_COST = 4;

/* Kinds of TxnStep, as metadata.proto numbers them. */
enum txn_step {
    TXN_STEP_NAME = 1,
    TXN_STEP_INSERT,
    TXN_STEP_LINK,
    TXN_STEP_DROP,
    TXN_STEP_MOVE,
    TXN_STEP_READ,
    TXN_STEP_MOVES,
    TXN_STEP_PUBLISH,
    TXN_STEP_MKDIR,
    TXN_STEP_SET_ATTR
};

/* Maximum number of objects in one JudgeObjects request, and the verdicts as
 * metadata.proto numbers them. */
constexpr unsigned CLASSIFY_OBJECTS_MAX = 1024;
enum object_state {
    OBJECT_HEALTHY = 1,
    OBJECT_MISPLACED,
    OBJECT_GARBAGE,
    OBJECT_UNKNOWN,
    OBJECT_REFUSED
};

/* Each validate_*() function returns 0, or -EINVAL with the reason in `msg`,
 * which may be NULL. */
MUST_CHECK int validate_block_key(const Gabion__BlockKey *key,
                                  struct block_key *ret_key,
                                  struct errmsg *msg);
MUST_CHECK int validate_object_id(const ProtobufCBinaryData *bytes,
                                  struct object_id *ret_id,
                                  struct errmsg *msg);
/* Validate an object in a block service request, including its erasure coding
 * parameters. */
struct object_info;
MUST_CHECK int validate_stored_object(const Gabion__StoredObject *object,
                                      struct object_info *ret_object,
                                      struct errmsg *msg);
MUST_CHECK int validate_op(const Gabion__Op *op, struct errmsg *msg);

/* The body of a MoveSlots op. */
MUST_CHECK int validate_move_slots(const Gabion__MoveSlots *op,
                                   struct errmsg *msg);

MUST_CHECK int validate_submit(const Gabion__SubmitRequest *request,
                               struct errmsg *msg);

/* Validate a request from another shard. Of the shard-internal ops only
 * TxnPrepare and TxnFinish may come from outside; the receiver checks that. */
MUST_CHECK int validate_txn_request(const Gabion__TxnRequest *request,
                                    struct errmsg *msg);
MUST_CHECK int validate_limits(const Gabion__ClientLimits *limits,
                               struct errmsg *msg);
MUST_CHECK int validate_cluster_map(const Gabion__ClusterMap *map,
                                    struct errmsg *msg);
MUST_CHECK int validate_layout_reply(const Gabion__GetLayoutReply *reply,
                                     struct errmsg *msg);

/* Validate `reply` as the page that follows `after`. */
MUST_CHECK int validate_crossings(const Gabion__ListCrossingsReply *reply,
                                  uint64_t after,
                                  struct errmsg *msg);
MUST_CHECK int validate_name(const ProtobufCBinaryData *name,
                             struct errmsg *msg);
MUST_CHECK int validate_lock(const Gabion__LockFile *lock, struct errmsg *msg);
MUST_CHECK int validate_term_check(const Gabion__TermCheckRequest *request,
                                   struct errmsg *msg);

/* Validate the reply to a request for `n_groups` groups. */
MUST_CHECK int validate_term_check_reply(const Gabion__TermCheckReply *reply,
                                         size_t n_groups,
                                         struct errmsg *msg);

MUST_CHECK int validate_inspect(const Gabion__InspectRequest *request,
                                struct errmsg *msg);
MUST_CHECK int validate_list_by_name(const Gabion__ListByNameRequest *request,
                                     struct errmsg *msg);

/* Validate the reply to `request`, which is valid. If the reply has no error,
 * each InodeInfo without an error has attributes, and the names of a listing
 * match the request and ascend. */
MUST_CHECK int validate_inspect_reply(const Gabion__InspectRequest *request,
                                      const Gabion__InspectReply *reply,
                                      struct errmsg *msg);
MUST_CHECK int validate_list_by_name_reply(
    const Gabion__ListByNameRequest *request,
    const Gabion__ListByNameReply *reply,
    struct errmsg *msg);

/* Most objects or inodes in one ListObjects, FindExtents or FindNames. */
constexpr unsigned FIND_MAX = 1024;

/* Validate the reply to a request for the objects after `after` (NULL: all). */
MUST_CHECK int validate_objects_list(const Gabion__ListObjectsReply *reply,
                                     const struct object_id *after,
                                     struct errmsg *msg);
MUST_CHECK int validate_found_extents(const Gabion__FindExtentsRequest *request,
                                      const Gabion__FindExtentsReply *reply,
                                      struct errmsg *msg);
MUST_CHECK int validate_found_names(const Gabion__FindNamesRequest *request,
                                    const Gabion__FindNamesReply *reply,
                                    struct errmsg *msg);

/* Validate the count, format and ascending order of the search keys. */
MUST_CHECK int validate_find_extents(const Gabion__FindExtentsRequest *request,
                                     struct errmsg *msg);
MUST_CHECK int validate_find_names(const Gabion__FindNamesRequest *request,
                                   struct errmsg *msg);

MUST_CHECK int validate_classify_request(
    const Gabion__JudgeObjectsRequest *request,
    struct errmsg *msg);

/* Validate the reply to a request for `n_objects` objects. */
MUST_CHECK int validate_classify_reply(const Gabion__JudgeObjectsReply *reply,
                                       size_t n_objects,
                                       struct errmsg *msg);
