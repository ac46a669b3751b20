#include "storaged/meta/jobs/shared_move.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/leader_call.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/object/policy.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/shard/meta_reply.h"

/* A borrower searches this long for the owner's leader, and then waits this
 * long for the copy. */
constexpr int SEARCH_MS = 3000;
constexpr int WAIT_MS = 600000;

/* The functions below fail with this if the source needs no shared copy. */
constexpr int NOT_SHARED = -ENOENT;

static uint32_t pack_policy(const struct objio_policy *policy)
{
    return policy_with_class(policy_pack(policy->k, policy->m),
                             policy->disk_class) |
           (policy->is_encrypted ? POLICY_ENCRYPTED : 0) |
           (policy->is_compressed ? POLICY_COMPRESSED : 0);
}

/* A whole copy pays under the same condition as a loan does. */
static bool uses_half(const struct move_set *set)
{
    return set->sources[0].copied * 2 >= set->sources[0].object.size;
}

/* -------------------------------------------------------------------- owner */

/* A member is admitted like a new copy, except that it needs no space.
 * Errors: -EAGAIN it awaits its repair, or too few nodes are up */
static int admit_member(const struct extent_mover *mover,
                        const struct cluster_map *map,
                        const struct move_set *set,
                        const struct meta_member *member)
{
    struct move_admission admission = {
        .figures = object_copier_figures(mover->copier),
        .rpc = mover->job->host->rpc,
        .map = map,
        .set = set,
        .id = member->object.id,
        .is_stored = true,
        .needs_all = mover->can_wait,
    };
    int rc = move_admission_begin(&admission);
    uint32_t margin = admission.needs_all
                          ? member->object.m
                          : admission.min_write - member->object.k;

    return rc == 0 && member->margin < margin ? -EAGAIN : rc;
}

/* Commit the set to the member of its source's family that has its coding.
 * Unless there is one, make it if `may_copy`. */
static int move_to_member(const struct extent_mover *mover,
                          const struct cluster_map *map,
                          struct move_set *set,
                          bool may_copy,
                          struct move_target *target)
{
    struct meta_member member;
    int rc;

    LOCK_GUARD(mover->family_lock);
    rc = SHARD_QUERY(mover->shard, meta_read_member, &set->sources[0].object.id,
                     pack_policy(&set->ranges.policy), &member);
    if (rc == 0) {
        target->object = member.object;
        target->is_known = true;
        rc = admit_member(mover, map, set, &member);
    } else if (rc == -ENOENT && may_copy && move_set_is_whole(set)) {
        rc = extent_mover_copy(mover, map, set, false, &target->object);
    }
    return rc != 0 ? rc : extent_mover_commit(mover, set, target);
}

static int lend_copy(const struct extent_mover *host_mover,
                     const Gabion__LendCopyRequest *request,
                     const struct object_id *id,
                     struct move_target *ret_target)
{
    struct cluster_map *map = shard_job_map(host_mover->job);
    struct objio_policy policy = policy_to_objio(request->policy, &map->policy);
    struct extent_mover mover = *host_mover;
    struct move_set *set = nullptr;
    int rc;

    mover.can_wait = request->can_wait;
    policy.min_write = request->min_write;
    *ret_target =
        (struct move_target){ .is_lent = true, .borrower = request->borrower };
    rc = SHARD_QUERY(mover.shard, move_set_new_bare, id, &policy, &set);
    if (rc == 0) {
        /* The caller's loan alone counts as the object's size. */
        rc = move_to_member(&mover, map, set,
                            set->sources[0].live > set->sources[0].object.size,
                            ret_target);
    }
    if (rc == 0) {
        rc = SHARD_QUERY(mover.shard, meta_read_loan_number,
                         &ret_target->object.id, request->borrower,
                         &ret_target->loan);
        rc = rc == -ENOENT ? -EAGAIN : rc;
    }
    move_set_free(set);
    cluster_map_unref(map);
    return rc;
}

static int check_request(const struct extent_mover *mover,
                         const Gabion__LendCopyRequest *request,
                         struct object_id *ret_id)
{
    uint32_t shard = shard_number(mover->shard);
    uint32_t policy = request->policy;

    if (validate_object_id(&request->id, ret_id, nullptr) != 0 ||
        object_id_shard(ret_id) != shard || request->borrower == shard ||
        request->borrower >= SHARDS_MAX || policy == 0 ||
        !policy_is_valid(policy) || policy_has_tiers(policy) ||
        request->min_write < policy_k(policy) ||
        request->min_write > policy_k(policy) + policy_m(policy)) {
        return -EINVAL;
    }
    return shard_feature_level(mover->shard) < FEATURE_LEVEL_DORMANCY ||
                   mover->is_stopping(mover->context)
               ? -EAGAIN
               : 0;
}

void shared_move_serve(const struct extent_mover *mover,
                       const struct shard_job_request *request)
{
    const Gabion__LendCopyRequest *message =
        (const void *)rpc_request_message(request->rpc);
    Gabion__LendCopyReply reply;
    struct move_target target;
    uint8_t bytes[OBJECT_ID_SIZE];
    struct object_id id;
    int rc = clock_mono_ms() < request->arrived_ms + WAIT_MS
                 ? check_request(mover, message, &id)
                 : -EAGAIN;

    if (rc == 0) {
        rc = lend_copy(mover, message, &id, &target);
    }
    if (rc != 0) {
        meta_reply_error(request->rpc, -rc, nullptr);
        return;
    }
    gabion__lend_copy_reply__init(&reply);
    object_id_encode(&target.object.id, bytes);
    reply.id = (ProtobufCBinaryData){ sizeof bytes, bytes };
    reply.unit = target.object.unit;
    reply.loan = target.loan;
    rpc_reply(request->rpc, &reply.base, nullptr, 0, 0);
}

/* ----------------------------------------------------------------- borrower */

/* shard_round.prepare */
static ProtobufCMessage *only_for_owner(void *context, uint32_t shard)
{
    Gabion__LendCopyRequest *request = context;

    return shard == request->shard ? &request->base : nullptr;
}

static int take_reply(const struct move_set *set,
                      const Gabion__LendCopyReply *reply,
                      struct move_target *ret_target)
{
    const struct object_info *source = &set->sources[0].object;
    Gabion__StoredObject copy = GABION__STORED_OBJECT__INIT;

    copy.id = reply->id;
    copy.size = source->size;
    copy.k = set->ranges.policy.k;
    copy.m = set->ranges.policy.m;
    copy.unit = reply->unit;
    *ret_target = (struct move_target){ .is_known = true, .loan = reply->loan };
    return validate_stored_object(&copy, &ret_target->object, nullptr) == 0 &&
                   object_id_pool(&ret_target->object.id) ==
                       object_id_pool(&source->id) &&
                   !move_set_recodes(set, &ret_target->object)
               ? 0
               : -EPROTO;
}

/* Have the owner lend the copy, and commit the set to it. */
static int move_to_loan(const struct extent_mover *mover,
                        const struct cluster_map *map,
                        const struct move_set *set)
{
    const struct object_id *id = &set->sources[0].object.id;
    uint32_t owner = object_id_shard(id);
    uint8_t bytes[OBJECT_ID_SIZE];
    Gabion__LendCopyRequest request =
        LEND_COPY_REQUEST(.cluster = map->id, .shard = owner,
                          .id = { sizeof bytes, bytes },
                          .borrower = shard_number(mover->shard),
                          .policy = pack_policy(&set->ranges.policy),
                          .min_write = set->ranges.policy.min_write,
                          .can_wait = mover->can_wait);
    struct shard_calls calls = { .rpc = mover->job->host->rpc,
                                 .map = map,
                                 .should_abort = mover->is_stopping,
                                 .context = mover->context };
    const struct shard_result *result = &calls.results[owner];
    struct move_target target;
    int rc;

    object_id_encode(id, bytes);
    shard_calls_run(&calls, &(struct shard_round){
                                .method = &rpc_meta_lend_copy,
                                .attempt_ms = WAIT_MS,
                                .search_ms = SEARCH_MS,
                                .prepare = only_for_owner,
                                .context = &request,
                            });
    if (result->rc == 0 && result->reply != nullptr) {
        rc = take_reply(set, (const void *)result->reply, &target);
    } else {
        rc = result->rc == NOT_SHARED || result->rc == -EIO ? result->rc
                                                            : -EAGAIN;
    }
    shard_calls_close(&calls);
    return rc != 0 ? rc : extent_mover_commit(mover, set, &target);
}

/* -------------------------------------------------------------------- plans */

/* Whether the extents of the piece's object are worth examining. */
static int check_shared(const struct extent_mover *mover,
                        const struct objio_policy *policy,
                        const struct meta_piece *piece,
                        bool is_borrowed)
{
    const struct object_info *object = &piece->object;
    uint32_t wanted = pack_policy(policy);
    struct meta_member member;

    if ((!object->is_narrow &&
         policy_of_object(&object->id, object->k, object->m, object->unit) ==
             wanted) ||
        object_id_realm(&object->id) != ino_realm(piece->ino)) {
        return NOT_SHARED;
    }
    if (is_borrowed) {
        return piece->live * 2 >= object->size ? 0 : NOT_SHARED;
    }
    return piece->live > object->size
               ? 0
               : SHARD_QUERY(mover->shard, meta_read_member, &object->id,
                             wanted, &member);
}

/* Move the files of the `n` pieces out of the object that these are in. */
static int move_source(const struct extent_mover *mover,
                       const struct cluster_map *map,
                       const struct objio_policy *policy,
                       const struct meta_piece *pieces,
                       size_t n)
{
    bool is_borrowed =
        object_id_shard(&pieces->object.id) != shard_number(mover->shard);
    struct move_target target = { .is_known = false };
    struct move_set *set = nullptr;
    int rc = check_shared(mover, policy, pieces, is_borrowed);

    if (rc == 0) {
        rc = SHARD_QUERY(mover->shard, move_set_new_whole, pieces, n, policy,
                         &map->policy, &set);
    }
    if (rc == 0 && set->n_extents == 0) {
        rc = NOT_SHARED;
    } else if (rc == 0 && is_borrowed) {
        rc = uses_half(set) ? move_to_loan(mover, map, set) : NOT_SHARED;
    } else if (rc == 0) {
        rc = move_to_member(mover, map, set,
                            set->sources[0].is_shared && uses_half(set),
                            &target);
    }
    move_set_free(set);
    return rc == -ERR_MUST_COPY ? -EAGAIN : rc;
}

DEFINE_ORDER(by_source,
             struct meta_piece,
             p,
             &p->object.id,
             p->object_offset,
             p->died,
             p->ino);

/* Move the pieces that go to shared copies, and leave the others in the plan.
 */
static int move_shared(const struct extent_mover *mover,
                       struct rewrite_plan *plan)
{
    struct cluster_map *map = shard_job_map(mover->job);
    struct meta_piece *pieces = plan->pieces;
    size_t n_all = plan->n;
    size_t n;
    int rc = 0;

    SORT(pieces, n_all, by_source);
    plan->n = 0;
    plan->bytes = 0;
    for (size_t first = 0; first < n_all && rc == 0; first += n) {
        uint64_t bytes = 0;

        for (n = 0; first + n < n_all &&
                    object_id_compare(&pieces[first + n].object.id,
                                      &pieces[first].object.id) == 0;
             n++) {
            bytes += pieces[first + n].length;
        }
        rc = move_source(mover, map, &plan->policy, &pieces[first], n);
        if (rc == NOT_SHARED) {
            memmove(&pieces[plan->n], &pieces[first], n * sizeof *pieces);
            plan->n += n;
            plan->bytes += bytes;
            rc = 0;
        }
    }
    cluster_map_unref(map);
    return rc;
}

int shared_move_run(const struct extent_mover *mover,
                    const struct rewrite_plan *plan,
                    bool empties)
{
    struct rewrite_plan *rest;
    int rc;

    assert(plan->n > 0 && plan->pieces[0].data == nullptr);
    assert(!plan->policy.is_narrow);
    if (shard_feature_level(mover->shard) < FEATURE_LEVEL_DORMANCY) {
        return extent_mover_run(mover, plan, empties);
    }
    rest = malloc(sizeof *rest);
    if (rest == nullptr) {
        return -ENOMEM;
    }
    *rest = *plan;
    rc = move_shared(mover, rest);
    if (rc == 0 && rest->n > 0) {
        rc = extent_mover_run(mover, rest, empties);
    }
    free(rest);
    return rc;
}
