/* A filesystem in memory that says what the metadata state machine must answer:
 * simple, byte by byte, and written without looking at the real one.
 *
 * Limits: names of at most 7 bytes, files of at most MODEL_FILE_MAX bytes, no
 * ACLs. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/object_id.h"
#include "proto/metadata.pb-c.h"

constexpr unsigned MODEL_FILE_MAX = 40960;
constexpr unsigned MODEL_INODES_MAX = 4096;
constexpr unsigned MODEL_OBJECTS_MAX = 8192;
constexpr unsigned MODEL_ENTRIES_MAX = 64;
constexpr unsigned MODEL_XATTRS_MAX = 4;
constexpr unsigned MODEL_SESSIONS_MAX = 1024;
constexpr unsigned MODEL_GONE_MAX = MODEL_SESSIONS_MAX;
constexpr unsigned MODEL_SHARDS_MAX = 4;

struct model_byte {
    uint32_t object; /* 1 + index; 0: inline or a hole */
    uint32_t at;     /* offset in the object */
    uint8_t covered; /* by an extent */
    uint8_t value;   /* 0 in holes */
};

struct model_entry {
    char name[8];
    uint64_t ino;
};

struct model_xattr {
    char name[16];
    size_t size;
    uint8_t value[32];
};

struct model_inode {
    Gabion__Attr attr; /* attr.ino 0: no such inode */
    bool orphan;
    bool is_draft;
    uint64_t version_offset; /* data_version minus the content version */
    char annotation[8];
    uint64_t lease;  /* session that has it, or 0 */
    uint64_t locker; /* session that has leased its locks, or 0 */
    char target[16];
    size_t n_entries;
    struct model_entry entries[MODEL_ENTRIES_MAX];
    size_t n_xattrs;
    struct model_xattr xattrs[MODEL_XATTRS_MAX];
    struct model_byte *bytes; /* owned, of regular files: MODEL_FILE_MAX */
};

struct model_object {
    uint64_t session;
    uint64_t serial;
    uint64_t size;
    bool forgotten;
};

/* What each shard has for itself. */
struct model_shard {
    uint64_t next_sequence; /* of inode numbers */
    uint64_t next_session;
    uint64_t layout; /* that objects are brought to */
    uint64_t next_object;
    size_t n_sessions;
    uint64_t sessions[MODEL_SESSIONS_MAX];
    size_t n_gone;
    uint64_t gone[MODEL_GONE_MAX]; /* closed sessions */
};

struct model {
    struct model_inode inodes[MODEL_INODES_MAX]; /* by model_index() */
    size_t n_objects;
    struct model_object objects[MODEL_OBJECTS_MAX];
    unsigned n_shards;
    unsigned shard; /* that applies the next op */
    struct model_shard shards[MODEL_SHARDS_MAX];
    /* The shard that now serves the slots with which each shard has started. */
    unsigned servers[MODEL_SHARDS_MAX];
    size_t n_orphans;
    uint64_t orphans[MODEL_INODES_MAX]; /* in the order of unlinking */
};

/* What an op must answer. */
struct model_result {
    int error;
    bool existed;
    uint64_t ino;
    uint64_t length;
    size_t n_attr;
    Gabion__Attr attr[8];
};

/* With a root directory of these times. The model is freed by model_free().
 *
 * With several shards an inode without names stays, as each shard decides by
 * itself when it goes. */
struct model *model_new(int64_t now_ns, unsigned n_shards);
void model_free(struct model *model);

/* Slots of a shard, the last one may have fewer; the shard that serves an
 * inode. */
unsigned model_slots(const struct model *model);
unsigned model_shard_of(const struct model *model, uint64_t ino);

/* Where the inode is in `inodes`. */
size_t model_index(const struct model *model, uint64_t ino);

void model_apply(struct model *model,
                 const Gabion__Op *op,
                 struct model_result *ret_result);

/* The error that a whole-file op must return, or 0. */
int model_whole_error(struct model *model, const Gabion__Op *op);

uint64_t model_content_version(const struct model_inode *inode);
bool model_has_annotation(const struct model_inode *inode,
                          const ProtobufCBinaryData *annotation);

/* The inode, or NULL. */
struct model_inode *model_inode(struct model *model, uint64_t ino);

/* The name in the directory, or NULL. */
struct model_entry *model_entry(struct model_inode *directory,
                                const ProtobufCBinaryData *name);

/* Whether the directory `below` is `above` or lies below it. */
bool model_is_within(struct model *model,
                     const struct model_inode *below,
                     uint64_t above);

/* Bytes of files that lie in each object, by its index. */
void model_live(const struct model *model,
                uint64_t ret_live[MODEL_OBJECTS_MAX]);

/* Index of the object, or n_objects. */
size_t model_object(const struct model *model, const struct object_id *id);

/* The byte at an offset of an object that a mount has made. */
uint8_t model_object_byte(uint64_t session, uint64_t serial, uint64_t offset);
