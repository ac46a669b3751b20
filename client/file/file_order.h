/* A file's place in the order of flushes, which file_order.c explains. Private
 * to this folder. */
#pragma once

#include "common/state_machine.h"

#include "client/file/file_store.h"
#include "client/meta/session.h"
#include "client/meta/session_order.h"

/* Later than any *op position*, which is an index into the sequence of deferred
 * namespace changes: see file_order.c. */
constexpr uint64_t OP_POSITION_NONE = UINT64_MAX;

/* Why a file keeps its shard open (session_order_hold()). */
enum file_hold_state {
    HOLD_NONE,
    HOLD_ACTIVE, /* a promise has not been taken by a flush yet */
    HOLD_TAKEN
};

struct file_order {
    struct file *file REBUILT;        /* borrowed: contains this */
    struct file_store *store REBUILT; /* borrowed */
    pthread_mutex_t flush_lock; /* one flush, truncation or clone at a time */

    /* These change under the file's lock. */
    _Atomic uint64_t active_since; /* `since` of `active` alone */
    /* Ascends as files become dirty, or have committed data destroyed. */
    _Atomic uint64_t dirty_number;
    _Atomic state_id hold SAVED_AS(has_hold); /* enum file_hold_state */
    /* The promises after `follows` up to this are its. */
    _Atomic uint64_t own REBUILT;

    /* The position of the oldest pending data, or OP_POSITION_NONE. It changes
     * under both the store's and the file's lock. */
    _Atomic uint64_t since SAVED_AS(since);

    /* These change under the store's lock. */
    TAILQ_ENTRY(file_order) dirty_link;
    int64_t dirty_since_ms HINT;  /* 0: flush soon */
    _Atomic uint64_t follows;     /* session_order.last at the latest change */
    _Atomic uint64_t op_position; /* at that time */
    _Atomic bool is_interleaved;  /* a promise came between its changes */
    bool is_frozen TRANSIENT;     /* a flush relies on these members */

    _Atomic bool may_retry REBUILT; /* a flush has begun, and not succeeded */
    /* Of the last write, unless a flush has reported its result since. */
    _Atomic uint64_t write_number REBUILT; /* 0: none */
    _Atomic pid_t write_thread REBUILT;
    /* Of the last change whose thread is not recorded: a write that another
     * thread has followed, or a buffered attribute. */
    _Atomic uint64_t unsure_number REBUILT;
};

struct file_order *file_order(struct file *file);

/* Take another reference. The store's lock is held. */
struct file *file_ref_locked(struct file *file);

/* The file's pool (common/object_id.h) and shard, which change if its slot
 * moves, and its storage policy. The files of one commit agree in all three. */
uint32_t file_pool(const struct file *file);
uint32_t file_shard(const struct file *file);
uint32_t file_policy(const struct file *file);

/* Join or leave the store's dirty list. The file's and the store's locks are
 * held. */
void file_order_join_locked(struct file_order *order);
void file_order_leave_locked(struct file_order *order);

/* Restart the dirty file's writeback timer, or let it expire now. */
void file_order_restart_timer(struct file_order *order);
void file_order_expedite(struct file_order *order);

/* A flush has left only `active` pending. The file's lock is held. */
void file_order_renew_locked(struct file_order *order);

/* Call before a pending change, with no lock held. Records the promises that it
 * must follow, or keeps them first. Errors: those of session_order_flush() that
 * file_error_is_transient() matches */
MUST_CHECK int file_order_change(struct file *file);

/* As file_order_change(), before a change that is a promise itself. */
MUST_CHECK int file_order_promise(struct file *file);

/* Later changes in any shard must follow the file's pending ones. Returns false
 * if it is another shard's turn. */
MUST_CHECK bool file_order_hold_locked(struct file_order *order);
void file_order_release_locked(struct file_order *order);

/* Call with the flush_lock held, for a flush that has dealt with the promises
 * up to `last`. Returns false if the file is to be skipped: another flush has
 * committed it since, and its new changes follow later promises. */
bool file_order_freeze(struct file_order *order, uint64_t last);

/* A flush takes the pending changes, if there are any. */
void file_order_taken_locked(struct file_order *order);

struct flush_item;

/* Choose the position up to which deferred namespace changes are sent with the
 * commit of a batch. `n` > 0. `now` is the position from before the batch took
 * the files' pending data. */
uint64_t file_order_position(const struct flush_item *items,
                             size_t n,
                             uint64_t now);
