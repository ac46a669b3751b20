/* The ops and fields that share objects between shards. */
#include <inttypes.h>

#include "cluster/validate/validate_internal.h"

static int validate_borrower(uint32_t borrower, struct errmsg *msg)
{
    return REQUIRE(borrower < SHARDS_MAX, msg,
                   "borrower %" PRIu32 " is not a shard", borrower);
}

int validate_lend(const Gabion__LendObjects *op, struct errmsg *msg)
{
    int rc =
        REQUIRE(op->n_id > 0 && op->n_id <= LOAN_OBJECTS_MAX, msg,
                "object count %zu is not in 1..%u", op->n_id, LOAN_OBJECTS_MAX);

    if (rc == 0) {
        rc = validate_borrower(op->borrower, msg);
    }
    return rc != 0 ? rc : validate_object_ids(op->id, op->n_id, msg);
}

int validate_loans(Gabion__Loan *const *loans, size_t n, struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = validate_object_ids(&loans[i]->id, 1, msg);
        if (rc == 0) {
            rc = validate_borrower(loans[i]->borrower, msg);
        }
        if (rc == 0) {
            rc = REQUIRE(loans[i]->number > 0 && loans[i]->number <= INT64_MAX,
                         msg, "loan number %" PRIu64 " is out of range",
                         loans[i]->number);
        }
    }
    return rc;
}

/* Whether the write has nothing but extents within the clone's range. */
static bool is_range_of(const Gabion__FileWrite *file, const Gabion__Clone *op)
{
    const Gabion__Extent *last =
        file->n_extent > 0 ? file->extent[file->n_extent - 1] : nullptr;

    return file->ino == op->ino && file->end == op->offset + op->length &&
           file->n_hole == 0 && !file->sets_size && file->set == nullptr &&
           (last == nullptr || (file->extent[0]->offset >= op->offset &&
                                last->offset + last->length <= file->end));
}

int validate_borrowed(const Gabion__Clone *op, struct errmsg *msg)
{
    const Gabion__BorrowedExtents *borrowed = op->borrowed;
    const Gabion__CommitWrites *content = borrowed->content;
    int rc = REQUIRE(content != nullptr && content->n_file == 1 &&
                         content->n_object <= LOAN_OBJECTS_MAX &&
                         borrowed->n_loan == content->n_object,
                     msg, "a clone needs one file, and one loan per object");

    if (rc == 0) {
        rc = validate_commit(content, msg);
    }
    if (rc == 0) {
        rc = validate_packed_policy(borrowed->policy, msg);
    }
    for (size_t i = 0; i < borrowed->n_loan && rc == 0; i++) {
        rc = REQUIRE(borrowed->loan[i] <= INT64_MAX, msg,
                     "loan number %" PRIu64 " is out of range",
                     borrowed->loan[i]);
    }
    return rc != 0 ? rc
                   : REQUIRE(is_range_of(content->file[0], op), msg,
                             "the extents do not fit the cloned range");
}
