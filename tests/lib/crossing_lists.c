#include "tests/lib/crossing_lists.h"

#include <errno.h>
#include <stdlib.h>

#include <check.h>

#include "cluster/validate/validate.h"
#include "storaged/meta/check/meta_crossings.h"
#include "storaged/meta/query/meta_read.h"

void crossing_lists_add(struct crossings *crossings, struct meta_db *db)
{
    struct meta_crossings *list;
    uint64_t after = 0;

    ck_assert_int_eq(meta_crossings_new(db, NULL, NULL, &list), 0);
    do {
        Gabion__ListCrossingsReply *page;

        ck_assert_int_eq(meta_crossings_page(list, after, &page), 0);
        ck_assert_int_eq(validate_crossings(page, after, NULL), 0);
        ck_assert_int_eq(crossings_add(crossings, page), 0);
        after = page->next;
        gabion__list_crossings_reply__free_unpacked(page, NULL);
    } while (after != 0);
    meta_crossings_free(list);
}

bool crossing_lists_end(struct crossings *crossings,
                        struct meta_reader *(*reader_of)(void *context,
                                                         uint64_t ino),
                        void *context)
{
    bool is_free = true;
    uint64_t *inos;
    size_t n;

    ck_assert_int_eq(crossings_unlisted(crossings, &inos, &n), 0);
    for (size_t i = 0; i < n && is_free; i++) {
        Gabion__GetAttrRequest request = GABION__GET_ATTR_REQUEST__INIT;
        Gabion__AttrReply *reply;

        request.ino = inos[i];
        ck_assert_int_eq(
            meta_read_attr(reader_of(context, inos[i]), &request, &reply), 0);
        is_free = reply->error != EINPROGRESS;
        if (reply->error == 0) {
            ck_assert_int_eq(crossings_add_attr(crossings, reply->attr), 0);
        } else if (is_free) {
            ck_assert_int_eq(reply->error, ENOENT);
        }
        gabion__attr_reply__free_unpacked(reply, NULL);
    }
    free(inos);
    return is_free;
}
