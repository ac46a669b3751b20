/* A source of copies of databases (storaged/meta/shard/copy_source.h) that does
 * not tell the truth. */
#pragma once

#include <stdint.h>

#include "common/rpc/rpc_server.h"

enum lie {
    LIE_NONE,
    LIE_PIECE_ONCE,  /* a piece is damaged on its way */
    LIE_PIECE,       /* again and again */
    LIE_TOTAL,       /* the whole has another checksum */
    LIE_SHORT,       /* a piece is too short */
    LIE_SIZE,        /* the size changes */
    LIE_GONE,        /* the copy goes away */
    LIE_NEVER_READY, /* it never gets ready */
    LIE_SILENT,      /* no answer at all */
    LIE_OLD,         /* the copy has not applied enough */
    LIE_APPLIED,     /* another index than the database has */
    LIE_CONTENT,     /* a page is damaged, with the right checksums */
    LIE_ERROR,       /* an errno that is none */
    LIE_EMPTY,       /* nothing said of the copy */
};

/* Lie about a good copy from now on, which stays the caller's and is spoilt by
 * LIE_CONTENT. There is one liar. */
void copy_liar_begin(enum lie lie,
                     uint8_t *data,
                     uint64_t size,
                     uint64_t applied);
/* For an rpc_server. */
struct rpc_binding copy_liar_method(void);
/* Answer whom LIE_SILENT has kept waiting; before the server is stopped. */
void copy_liar_end(void);
