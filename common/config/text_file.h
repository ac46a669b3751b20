/* Text files that people write or paste, as any editor may save them: UTF-8
 * with or without a byte order mark, or UTF-16 with one; with lines that end in
 * LF, CR LF or CR. Buffers other than those of iconv(3) are wiped, because a
 * file may hold secrets. */
#pragma once

#include <stddef.h>

#include "common/err.h"

struct text_file {
    /* Owned. It has no byte order mark, its lines end in LF, and a NUL follows
     * it. It may also contain NULs. */
    char *text;
    size_t size;
    bool is_public; /* all users have some access to the file */

    /* Set by text_file_next_line(). */
    size_t next_offset;
    unsigned line_number; /* from 1 */
    bool line_has_nul;
};

/* Read a file or pipe. After success the caller closes `*ret_file`; after a
 * failure it is zeroed.
 *
 * Errors: those of open(2) and read(2); -EFBIG it has 16 MiB or more; -EILSEQ
 *         invalid UTF-16; -ELIBACC glibc lacks its module UTF-16.so; -ENOMEM */
MUST_CHECK int text_file_read(const char *path, struct text_file *ret_file);

/* Decode a copy of the bytes of a file that the caller has read. The rules are
 * those of text_file_read(), but `is_public` is false.
 *
 * Errors: -EILSEQ, -ELIBACC, -ENOMEM */
MUST_CHECK int text_file_from_bytes(const void *bytes,
                                    size_t size,
                                    struct text_file *ret_file);

/* Return the next line, or NULL after the last one. Its LF is replaced by a NUL
 * in `file->text`. */
char *text_file_next_line(struct text_file *file);

/* Wipe and free the text. A zeroed struct is allowed. */
void text_file_close(struct text_file *file);
