/* Whole-file ops and reads on the database of meta_fixture.h. Functions that
 * return an int return the op's error, which is positive. */
#pragma once

#include "tests/lib/meta_commit.h"

constexpr unsigned ROOT = META_ROOT_INO;

/* An inode of another shard than the fixture's. */
constexpr uint64_t REMOTE_INO = UINT64_C(400) << META_SLOT_SHIFT | 7;

extern struct meta_fixture f;

/* Check fixtures: a migrated database, which must be consistent at the end. */
void whole_setup(void);
void whole_teardown(void);

void whole_migrate(void);

/* A Publish op. It points into itself and must not be moved. */
struct publish {
    Gabion__Publish body;
    Gabion__Condition condition; /* CONDITION_ANY at first */
    Gabion__FileProperties properties;
    struct meta_commit content;
};

/* Prepare to publish, in the root, a new file with 100 bytes in a new object
 * and "abc" inline. Its annotation is "new". */
void publish_init(struct publish *publish, const char *name);

/* Prepare to publish a draft, which gets the annotation "new", or a linked
 * file, which keeps its properties. */
void publish_init_existing(struct publish *publish,
                           const char *name,
                           Gabion__PublishSource source,
                           uint64_t ino);
int publish_run(struct publish *publish);

/* Publish a new file, which must succeed, and return its inode. */
uint64_t whole_file(const char *name);
uint64_t whole_draft(void);

Gabion__Condition whole_condition(uint64_t ino, uint64_t content_version);
int whole_remove(const char *name,
                 bool directory,
                 Gabion__Condition *condition);
int whole_annotate(uint64_t ino, const char *expected, const char *annotation);
void whole_reap(uint64_t ino);

/* Inspect with the session f.reads_as. The reply is valid until the next call
 * of this or of one of the following functions. */
const Gabion__InspectReply *whole_inspect(Gabion__InodeQuery *queries,
                                          size_t n_queries);

/* Of an inode that must exist. */
uint64_t whole_version(uint64_t ino);
const char *whole_annotation(uint64_t ino);
