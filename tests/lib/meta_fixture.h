/* A metadata database in a temporary directory, and short ways to apply ops to
 * it. Failures of the database itself fail the test at once. */
#pragma once

#include <stdint.h>

#include "proto/metadata.pb-c.h"
#include "storaged/meta/apply/apply.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/query/meta_read.h"

constexpr uint64_t FIXTURE_CLUSTER = 0x1122334455667788;
constexpr int64_t FIXTURE_NOW_NS = 1000000000000;

/* Shard 0 of 16. */
extern const struct meta_shard_id meta_fixture_id;

struct meta_fixture {
    char directory[64];
    char path[96];
    struct meta_shard_id id;
    struct meta_db *db;           /* owned */
    struct meta_reader *reader;   /* owned */
    struct sqlite3 *sqlite;       /* owned: for looking at tables */
    uint64_t index;               /* of the last entry */
    uint64_t session;             /* that ops are applied for */
    uint64_t sequence;            /* of its last op */
    uint64_t acked;               /* sent along with ops */
    uint64_t next_ino;            /* of the reserved ones */
    uint64_t serial;              /* of the last object */
    int64_t now_ns;               /* of the last op; a microsecond per op */
    bool held_open;               /* sent along with ops */
    bool manages_retention;       /* sent along with ops */
    uint64_t reads_as;            /* session that reads attributes */
    struct apply_results results; /* owned: of the last op */
};

/* A new database with session 1 open and 100000 inode numbers reserved. */
void meta_fixture_open(struct meta_fixture *f);
/* A new database of a shard without slots, and without sessions. */
void meta_fixture_open_empty(struct meta_fixture *f, uint32_t shard);
/* Close and remove everything. */
void meta_fixture_close(struct meta_fixture *f);
/* Expect that meta_check() finds nothing, in a migrated copy if necessary. */
void meta_fixture_check(struct meta_fixture *f);
/* Check, close and remove everything. */
void meta_fixture_check_and_close(struct meta_fixture *f);
/* A new database in its place, with a first map; session 1 is open. */
void meta_fixture_remake(struct meta_fixture *f, const struct cluster_map *map);
/* Close and open again. */
void meta_fixture_reopen(struct meta_fixture *f);

/* Apply a batch as the next entry, in a transaction of its own. */
void meta_fixture_apply_batch(struct meta_fixture *f,
                              const Gabion__Batch *batch);

/* Apply an op as it is. The result stays until the next one. */
const Gabion__OpResult *meta_fixture_apply(struct meta_fixture *f,
                                           Gabion__Op *op);

/* Apply an op of the shard itself, of no session, with this body. */
const Gabion__OpResult *meta_fixture_apply_own(struct meta_fixture *f,
                                               Gabion__Op__BodyCase which,
                                               void *body);

/* Apply an op with this body for the fixture's session, as its next. */
const Gabion__OpResult *meta_fixture_run(struct meta_fixture *f,
                                         Gabion__Op__BodyCase which,
                                         void *body);

/* Migrate the shard, and take a move of the slot to shard 1 up to its freeze.
 */
void meta_fixture_freeze(struct meta_fixture *f, unsigned slot);

void meta_fixture_migrate(struct meta_fixture *f, uint32_t level);

/* Most queries and meta_check() need FEATURE_LEVEL_FLOOR. */
void meta_fixture_reach_floor(struct meta_fixture *f);

#define HISTORY_OP(name) GABION__HISTORY_ACTION__HISTORY_##name

/* Apply a ChangeHistory for a snapshot of all realms, and return its error. */
int meta_fixture_history(struct meta_fixture *f,
                         Gabion__HistoryAction action,
                         uint64_t number);

/* Prune until nothing is pending. */
void meta_fixture_prune(struct meta_fixture *f);

/* Bytes of a string, borrowed. */
ProtobufCBinaryData meta_fixture_bytes(const char *text);

/* Short ways. Those that answer an int answer the op's error, positive. */
int meta_fixture_create(struct meta_fixture *f,
                        uint64_t parent,
                        const char *name,
                        uint32_t mode,
                        uint64_t *ret_ino);
/* A file, directory or symlink that must come into being. */
uint64_t meta_fixture_file(struct meta_fixture *f,
                           uint64_t parent,
                           const char *name);
uint64_t meta_fixture_directory(struct meta_fixture *f,
                                uint64_t parent,
                                const char *name);
uint64_t meta_fixture_symlink(struct meta_fixture *f,
                              uint64_t parent,
                              const char *name);
int meta_fixture_link(struct meta_fixture *f,
                      uint64_t ino,
                      uint64_t parent,
                      const char *name);
int meta_fixture_unlink(struct meta_fixture *f,
                        uint64_t parent,
                        const char *name,
                        bool directory);
int meta_fixture_rename(struct meta_fixture *f,
                        uint64_t parent,
                        const char *name,
                        uint64_t new_parent,
                        const char *new_name,
                        uint32_t flags);
int meta_fixture_set_xattr(struct meta_fixture *f,
                           uint64_t ino,
                           const char *name,
                           const void *value,
                           size_t size,
                           uint32_t flags);
int meta_fixture_set_size(struct meta_fixture *f, uint64_t ino, uint64_t size);
int meta_fixture_allocate(struct meta_fixture *f,
                          uint64_t ino,
                          uint64_t offset,
                          uint64_t length,
                          uint32_t how);
int meta_fixture_clone(struct meta_fixture *f,
                       uint64_t source,
                       uint64_t source_offset,
                       uint64_t ino,
                       uint64_t offset,
                       uint64_t length);

/* Open one more session, without making it the fixture's. */
void meta_fixture_open_session(struct meta_fixture *f, uint64_t session);

/* An object's info with an id of the fixture's session; the id's bytes are at
 * `id`, which must stay. */
Gabion__ObjectInfo meta_fixture_object(struct meta_fixture *f,
                                       uint64_t size,
                                       uint8_t id[16]);

/* Write `length` bytes of a new object at `offset`. */
int meta_fixture_write(struct meta_fixture *f,
                       uint64_t ino,
                       uint64_t offset,
                       uint64_t length);

/* Attributes by the reader; zeros when the inode is not there. */
Gabion__Attr meta_fixture_attr(struct meta_fixture *f, uint64_t ino);

/* Inode of a path from the root, like "a/b"; 0 when not there. */
uint64_t meta_fixture_resolve(struct meta_fixture *f, const char *path);

/* The integer that an SQL query gives. */
int64_t meta_fixture_query(const struct meta_fixture *f, const char *sql);

/* All tables as text, owned by the caller; the applied index is left out. */
char *meta_fixture_dump(const struct meta_fixture *f);
