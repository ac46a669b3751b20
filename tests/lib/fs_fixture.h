/* For tests of client/api/fs.h without a mount: two clients of a cluster whose
 * nodes run in this process. Each test has a directory of its own. The helpers
 * fail the test on an error. */
#pragma once

#include <check.h>

#include "client/api/fs.h"

#define OK(call)           ck_assert_int_eq(call, 0)
#define FAILS(call, error) ck_assert_int_eq(call, -(error))

constexpr unsigned USER = 1000;
constexpr unsigned GROUP = 2000;
constexpr int PENDING = 1; /* not a result of any call */

extern struct fs_caller a;            /* the superuser on one client */
extern struct fs_caller b;            /* and on another */
extern uint64_t dir;                  /* the test's directory */
extern bool interrupted;              /* atomic: ends all lock waits */
extern thread_local void *bound_wait; /* the lock wait of the thread */

/* Add a test case that starts the cluster and runs each of `tests`, a list that
 * ends with NULL, twice: `_i` is 0 without exclusive leases and 1 with them. */
TCase *add_fs_tests(Suite *suite, const TTest *const *tests);

/* The configuration of a client of the cluster. */
struct client_config config_of(bool leases);

/* Connect another client, which the caller disconnects. */
struct client *connect_with(struct client_config config);

/* Create a directory through `a`, and return its inode. */
uint64_t make_dir(uint64_t parent, const char *name);

/* Start a test: set `a`, `b` and `dir`, with exclusive leases if `leases` is
 * 1. Returns the name of the test's directory. */
const char *begin(int leases);

/* Create a file in `dir` through `a`, and return its inode. */
uint64_t make_file(const char *name, const char *text);

struct fs_file *open_file(const struct fs_caller *caller,
                          uint64_t ino,
                          int flags);

/* The inode of a name in `dir`, or 0 if it does not exist. */
uint64_t find(const struct fs_caller *caller, const char *name);

struct stat stat_of(const struct fs_caller *caller, uint64_t ino);

/* Assert the whole content of an open file, or of a name in `dir`. */
void expect_text(struct fs_file *file, const char *text);

void expect_file(const struct fs_caller *caller,
                 const char *name,
                 const char *text);

/* An fs_done_cb whose context is an int that is PENDING until then. */
void store_result(void *context, int rc);

/* Wait until store_result() has run, and return the result. */
int await_result(const int *result);
