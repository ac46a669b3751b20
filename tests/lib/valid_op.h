/* A valid op of each kind, to be broken. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"

/* Bytes of a message, borrowed; many_a(): of up to XATTR_VALUE_MAX + 1 'a's. */
ProtobufCBinaryData data_of(const void *bytes, size_t size);
ProtobufCBinaryData text(const char *string);
ProtobufCBinaryData many_a(size_t n);

extern const uint8_t good_id[16]; /* of an object */

/* One message of each kind, linked together; valid as valid_op_init() leaves
 * it. */
struct valid_op {
    Gabion__Op op;
    Gabion__Create create;
    Gabion__Link link;
    Gabion__Unlink unlink;
    Gabion__Rename rename;
    Gabion__SetAttr set_attr;
    Gabion__SetXattr set_xattr;
    Gabion__RemoveXattr remove_xattr;
    Gabion__CommitWrites commit;
    Gabion__ObjectInfo object[2];
    Gabion__ObjectInfo *objects[2];
    Gabion__FileWrite file;
    Gabion__SetAttr file_set;
    Gabion__FileWrite *files[1];
    Gabion__Extent extent[3];
    Gabion__Extent *extents[3];
    Gabion__Allocate allocate;
    Gabion__Clone clone;
    Gabion__OpenSession open;
    Gabion__CloseSession close;
    Gabion__ReserveInodes reserve;
    Gabion__ReapOrphans reap;
    Gabion__TakeLease take;
    Gabion__GiveLeases give;
    Gabion__NoteReads reads;
    Gabion__LockFile lock;
    Gabion__TxnBegin begin;
    Gabion__TxnPrepare prepare;
    Gabion__TxnCommit txn_commit;
    Gabion__TxnAbort abort;
    Gabion__TxnFinish finish;
    Gabion__TxnForget txn_forget;
    Gabion__TxnStep step[2], *steps[2];
    Gabion__TxnInode new_inode;
    Gabion__Attr new_attr, *new_attrs[1];
    uint32_t shards[2], places[1];
    Gabion__ForgetObjects forget;
    Gabion__SetMap set_map;
    uint64_t inodes[2];
    int64_t atimes[2];
    ProtobufCBinaryData ids[2];
};

void valid_op_init(struct valid_op *f, Gabion__Op__BodyCase body);
