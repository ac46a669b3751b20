#include "cluster/meta/stored_coding.h"

#include <sys/stat.h>

#include "common/object/ec.h"
#include "common/object/policy.h"
#include "proto/stubs.pb-c.h"

constexpr unsigned PAGE_EXTENTS = 4096;

struct stored_coding stored_coding_begin(const Gabion__Attr *attr,
                                         uint32_t default_policy)
{
    return (struct stored_coding){
        .request = GET_LAYOUT_REQUEST(.ino = attr->ino, .limit = PAGE_EXTENTS,
                                      .reads_compressed = true),
        .is_done = !S_ISREG(attr->mode) || attr->policy != 0 || attr->size == 0,
        .current = default_policy,
    };
}

static void add_object(struct stored_coding *search,
                       const Gabion__ObjectInfo *object)
{
    bool is_valid =
        object->k >= 1 && object->k <= EC_K_MAX && object->m <= EC_M_MAX;

    if (is_valid && policy_pack(object->k, object->m) != search->current &&
        (search->former == 0 || object->m < policy_m(search->former))) {
        search->former = policy_pack(object->k, object->m);
    }
}

void stored_coding_take(struct stored_coding *search,
                        Gabion__GetLayoutReply *page)
{
    for (size_t i = 0; i < page->n_object; i++) {
        add_object(search, page->object[i]);
    }
    search->is_done = page->end || page->n_extent == 0;
    if (!search->is_done) {
        const Gabion__Extent *last = page->extent[page->n_extent - 1];

        search->request.offset = last->offset + last->length;
    }
    gabion__get_layout_reply__free_unpacked(page, nullptr);
}
