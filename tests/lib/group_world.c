#include "tests/lib/group_world.h"

#include <string.h>

#include <check.h>

struct group_calls got;

struct raft_group *group;

struct raft_group_config config;

uint64_t now;

static void on_persist(void *context, const struct raft_write *write)
{
    (void)context;
    ck_assert_uint_eq(write->serial, got.serial + 1);
    got.serial = write->serial;
    got.n_writes++;
    got.wrote_vote = write->has_vote;
    got.wrote_from = write->from;
    if (write->snapshot != NULL) {
        got.drop_to = write->drop_to;
    }
}

static void on_send(void *context, uint32_t node, Gabion__RaftMessage *message)
{
    (void)context;
    ck_assert_uint_lt(got.n_sent, SENT_MAX);
    ck_assert_uint_eq(node, message->to - 10);
    got.sent[got.n_sent++] = message;
}

static void on_apply(void *context, const struct log_entry *entries, size_t n)
{
    (void)context;
    for (size_t i = 0; i < n; i++) {
        ck_assert_uint_eq(entries[i].index, got.applied + 1);
        got.applied = entries[i].index;
        got.n_applied++;
    }
}

static void on_install(void *context,
                       const struct raft_snapshot_ref *snapshot,
                       uint64_t from,
                       uint32_t node)
{
    (void)context;
    ck_assert_uint_eq(from, node + 10);
    got.n_installs++;
    got.install = snapshot->index;
}

static void on_role(void *context, enum group_role role, uint64_t term)
{
    (void)context;
    (void)term;
    got.role = role;
}

static const struct raft_group_ops ops = {
    .persist = on_persist,
    .send = on_send,
    .apply = on_apply,
    .install = on_install,
    .role = on_role,
};

void forget_sent(void)
{
    for (size_t i = 0; i < got.n_sent; i++) {
        gabion__raft_message__free_unpacked(got.sent[i], NULL);
    }
    got.n_sent = 0;
}

void setup(void)
{
    now = 1000;
    memset(&got, 0, sizeof got);
    group = NULL;
    config = (struct raft_group_config){
        .group = 4, .node = SELF - 10, .seed = 1, .trailing = 2, .ops = &ops
    };
}

void teardown(void)
{
    forget_sent();
    raft_group_free(group);
}

struct raft_members voters(size_t n)
{
    struct raft_members members = { .n = n };

    for (size_t i = 0; i < n; i++) {
        members.member[i] =
            (struct raft_member){ SELF + i, (uint32_t)i + 1, MEMBER_VOTER };
    }
    return members;
}

void start(struct raft_saved *saved, uint64_t applied)
{
    got.applied = applied;
    ck_assert_int_eq(raft_group_new(&config, saved, applied, now, &group), 0);
    raft_saved_close(saved);
}

void bootstrap(size_t n)
{
    struct raft_members members = voters(n);
    struct raft_saved saved;

    ck_assert_int_eq(raft_saved_bootstrap(SELF, &members, &saved), 0);
    start(&saved, 0);
}

void persist(void)
{
    ck_assert_int_eq(raft_group_persisted(group, now, got.serial), 0);
}

struct raft_group_status status(void)
{
    struct raft_group_status result;

    raft_group_get_status(group, &result);
    return result;
}

void receive(Gabion__RaftMessage *message, uint64_t from)
{
    struct errmsg msg = { "" };

    message->group = config.group;
    message->from = from;
    message->from_node = (uint32_t)from - 10;
    message->to = SELF;
    ck_assert_msg(raft_message_validate(message, &msg) == 0, "%s", msg.text);
    ck_assert_int_eq(raft_group_receive(group, now, message), 0);
}

bool has_sent(Gabion__RaftMessage__BodyCase body)
{
    for (size_t i = 0; i < got.n_sent; i++) {
        if (got.sent[i]->body_case == body) {
            return true;
        }
    }
    return false;
}

uint64_t acknowledged(void)
{
    for (size_t i = got.n_sent; i > 0; i--) {
        const Gabion__RaftMessage *message = got.sent[i - 1];

        if (message->body_case ==
            GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT) {
            return message->append_entries_result->last_log_index;
        }
    }
    return 0;
}

void ask_for_vote(uint64_t from, uint64_t term, uint64_t last, bool pre)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftRequestVote body = GABION__RAFT_REQUEST_VOTE__INIT;

    body.version = 2;
    body.term = term;
    body.last_log_index = last;
    body.last_log_term = last > 0 ? 1 : 0;
    body.pre_vote = pre;
    message.request_vote = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE;
    receive(&message, from);
}

static void vote(uint64_t from, uint64_t term, bool pre)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftRequestVoteResult body = GABION__RAFT_REQUEST_VOTE_RESULT__INIT;

    body.version = 2;
    body.term = term;
    body.vote_granted = true;
    body.pre_vote = pre;
    message.request_vote_result = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_REQUEST_VOTE_RESULT;
    receive(&message, from);
}

void acknowledge(uint64_t from, uint64_t index)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftAppendEntriesResult body =
        GABION__RAFT_APPEND_ENTRIES_RESULT__INIT;

    body.version = 2;
    body.term = status().term;
    body.last_log_index = index;
    message.append_entries_result = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES_RESULT;
    receive(&message, from);
}

void fill(struct batch *batch, const char *kinds, uint64_t term)
{
    memset(batch, 0, sizeof *batch);
    for (; *kinds != '\0'; kinds++) {
        size_t i = batch->n++;

        gabion__raft_entry__init(&batch->entry[i]);
        batch->list[i] = &batch->entry[i];
        batch->entry[i].term = term;
        batch->entry[i].kind = *kinds == 'o' ? ENTRY_OPS : ENTRY_NOOP;
        if ((*kinds >= '0' && *kinds <= '9') || *kinds == 's') {
            struct raft_members members =
                voters(*kinds == 's' ? 3 : (size_t)(*kinds - '0'));

            if (*kinds == 's') {
                members.member[0].role = MEMBER_STANDBY;
            }

            batch->entry[i].kind = ENTRY_CHANGE;
            ck_assert_int_eq(raft_members_encode(&members, &batch->data[i]), 0);
        } else {
            batch->data[i] = buf_new(10);
            memset(batch->data[i]->data, (int)i, 10);
        }
        batch->entry[i].data.data = batch->data[i]->data;
        batch->entry[i].data.len = batch->data[i]->size;
    }
}

void append(uint64_t from, struct append head, const char *kinds)
{
    Gabion__RaftMessage message = GABION__RAFT_MESSAGE__INIT;
    Gabion__RaftAppendEntries body = GABION__RAFT_APPEND_ENTRIES__INIT;
    struct batch batch;

    fill(&batch, kinds, head.term);
    body.term = head.term;
    body.prev_log_index = head.prev;
    body.prev_log_term = head.prev_term;
    body.leader_commit = head.commit;
    body.entry = batch.list;
    body.n_entry = batch.n;
    message.append_entries = &body;
    message.body_case = GABION__RAFT_MESSAGE__BODY_APPEND_ENTRIES;
    receive(&message, from);
    for (size_t i = 0; i < batch.n; i++) {
        buf_unref(batch.data[i]);
    }
}

void wait_for_timeout(void)
{
    now = raft_group_timeout_ms(group);
    ck_assert_int_eq(raft_group_tick(group, now), 0);
}

void elect(void)
{
    uint64_t last = SELF + status().members.n / 2;
    uint64_t term = status().term + 1;

    wait_for_timeout();
    for (uint64_t from = SELF + 1; from <= last; from++) {
        vote(from, term, true);
    }
    persist();
    for (uint64_t from = SELF + 1; from <= last; from++) {
        vote(from, term, false);
    }
    ck_assert(raft_group_is_leader(group));
}

void lead(void)
{
    bootstrap(3);
    elect();
    persist();
    acknowledge(12, status().last);
    ck_assert_uint_eq(status().commit, status().last);
}

int submit(uint64_t *ret_index)
{
    struct buf *data = buf_new(5);
    uint64_t term;
    int rc;

    memset(data->data, 1, data->size);
    rc = raft_group_submit(group, now, data, ret_index, &term);
    buf_unref(data);
    return rc;
}
