/* The file of `gabion s3 apply`: sections for policies, users, keys and
 * buckets, in the syntax of common/config.h.
 *
 * Reading checks the syntax, the names and the limits. Values keep their line,
 * because most of them can be checked only against the cluster. */
#pragma once

#include "common/err.h"
#include "common/memory/arena.h"

constexpr unsigned S3_FILE_SECTIONS_MAX = 10000;

enum s3_kind {
    S3_KIND_POLICY,
    S3_KIND_USER,
    S3_KIND_KEY,
    S3_KIND_BUCKET,
};

/* Everything in these two is in the file's arena. */
struct s3_value {
    const char *key;
    const char *text; /* not empty */
    unsigned line;
    struct s3_value *next;
};

struct s3_section {
    enum s3_kind kind;
    const char *name;
    unsigned line;
    struct s3_value *values;
    struct s3_section *next; /* in the order of the file */
};

/* Set `path` and `msg`, and zero the rest. Close the arena afterwards. */
struct s3_file {
    const char *path;   /* borrowed */
    struct errmsg *msg; /* borrowed: for all errors */
    struct arena arena;
    struct s3_section *sections;
    struct s3_section *last;
    size_t n_sections;
};

/* Read the file. The key pair in a user's section becomes a section of its own.
 * Errors: those of config_read() */
MUST_CHECK int s3_file_read(struct s3_file *file);

/* Both return NULL if the file has no such section or value. */
const struct s3_section *s3_file_find(const struct s3_file *file,
                                      enum s3_kind kind,
                                      const char *name);
const struct s3_value *s3_file_get(const struct s3_section *section,
                                   const char *key);

/* The path of the file that a value names, relative to the file's directory. */
const char *s3_file_resolve(struct s3_file *file, const struct s3_value *value);

/* Describe a mistake in a line, and return -EINVAL. The arguments may point
 * into the file's message. */
MUST_CHECK int s3_file_fail(const struct s3_file *file,
                            unsigned line,
                            const char *format,
                            ...) PRINTF_LIKE(3, 4);
