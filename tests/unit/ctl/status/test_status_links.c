/* How status explains the faults that are reported to it. */
#include <stdlib.h>

#include <check.h>

#include "cluster/conditions/finders.h"
#include "cluster/map/link_faults.h"
#include "common/rpc/path/path_fault.h"
#include "ctl/status/status_links.h"
#include "ctl/status/status_slow.h"
#include "tests/run_suite.h"

constexpr unsigned N_NODES = 4;
constexpr unsigned HERE = 0; /* as a reporter: the command itself */
constexpr unsigned SERVING_MS = 60000;

static const struct {
    struct {
        uint32_t from, to, kind, age_ms;
    } faults[5];
    size_t n_links;
    const char *warnings;
} cases[] = {
    { { { 2, 1, PATH_CUT, 0 }, { 1, 2, PATH_CUT, 0 } },
      1,
      "node 2 cannot reach node 1: check firewalls and routes;" },
    { { { 3, 1, PATH_CUT, 0 }, { 3, 2, PATH_CUT, 0 } },
      2,
      "node 3 cannot reach nodes 1 and 2: check firewalls and routes;" },
    { { { 1, 4, PATH_LARGE_OUT, 0 },
        { 4, 2, PATH_LARGE_IN, 0 },
        { 2, 3, PATH_CUT, 0 } },
      3,
      "large packets to node 4 are lost: check the MTU between it and nodes 1 "
      "and 2;"
      "node 2 cannot reach node 3: check firewalls and routes;" },
    { { { HERE, 2, PATH_LARGE_IN, 0 } },
      0,
      "large packets from node 2 are lost: check the MTU between it and this "
      "machine;" },
    { { { HERE, 1, PATH_LOSS, 0 }, { HERE, 2, PATH_LOSS, 0 } },
      0,
      "packets between this machine and nodes 1 and 2 are lost, in about 9 % "
      "of round trips: check the cable and switch port of this machine;" },
    /* The node had not started yet. */
    { { { 1, 2, PATH_CUT, SERVING_MS } }, 0, "" },
    /* An unknown node, an unknown kind, and the reporter itself. */
    { { { 1, 9, PATH_LOSS, 0 },
        { 1, 2, PATH_N_FAULTS, 0 },
        { 1, 1, PATH_LOSS, 0 } },
      0,
      "" },
};

/* The texts of the findings, each followed by a semicolon. */
static struct errmsg find(finder_fn *finder,
                          const struct cluster_status *status)
{
    struct arena arena = { 0 };
    struct findings findings = { .status = status,
                                 .arena = &arena,
                                 .n_max = SIZE_MAX };
    struct errmsg text = { "" };

    finder(&findings);
    for (const struct finding *finding = findings.first; finding != nullptr;
         finding = finding->next) {
        const struct errmsg before = text;

        errmsg_set(&text, "%s%s;", before.text, finding_text(finding, &arena));
    }
    arena_close(&arena);
    return text;
}

START_TEST(faults_are_grouped_by_their_likely_cause)
{
    struct cluster_node *places = calloc(N_NODES, sizeof *places);
    struct node_status nodes[N_NODES] = { 0 };
    struct link_faults faults[N_NODES + 1] = { 0 };
    Gabion__NodeStatsReply replies[N_NODES];
    struct cluster_map map = { .nodes = places, .n_nodes = N_NODES };
    const struct cluster_status status = { .map = &map,
                                           .nodes = nodes,
                                           .own_faults = &faults[HERE] };
    struct errmsg warnings = { "" };

    ck_assert_ptr_nonnull(places);
    for (size_t i = 0; cases[_i].faults[i].to != 0; i++) {
        struct link_faults *own = &faults[cases[_i].faults[i].from];

        own->messages[i] =
            (Gabion__LinkFault){ .node = cases[_i].faults[i].to,
                                 .kind = cases[_i].faults[i].kind,
                                 .age_ms = cases[_i].faults[i].age_ms,
                                 .loss_percent = 9 };
        own->list[own->n++] = &own->messages[i];
    }
    for (uint32_t i = 0; i < N_NODES; i++) {
        places[i].id = i + 1;
        replies[i] =
            (Gabion__NodeStatsReply){ .serving_ms = SERVING_MS,
                                      .link_fault = faults[i + 1].list,
                                      .n_link_fault = faults[i + 1].n };
        nodes[i].reply = &replies[i];
    }
    warnings = find(find_links, &status);
    ck_assert_str_eq(warnings.text, cases[_i].warnings);
    ck_assert_uint_eq(status_links_count(&status), cases[_i].n_links);
    free(places);
}
END_TEST

START_TEST(a_neighbour_names_a_slow_disk_only_while_its_node_is_down)
{
    uint8_t path[] = "/srv/\n2";
    Gabion__SlowPart part = { .node = 2, .path = { sizeof path - 1, path } };
    Gabion__SlowPart *list = &part;
    Gabion__NodeStatsReply reply = { .slow_part = &list, .n_slow_part = 1 };
    struct node_status nodes[] = { { .id = 1, .up = true, .reply = &reply },
                                   { .id = 2, .up = true, .address = "b:1" } };
    struct cluster_map map = { .n_nodes = 2 };
    const struct cluster_status status = { .map = &map, .nodes = nodes };
    struct errmsg warnings = find(find_slow, &status);

    ck_assert_str_eq(warnings.text, "");
    nodes[1].up = false;
    warnings = find(find_slow, &status);
    ck_assert_str_eq(warnings.text,
                     "node 2 on b has a slow or hung disk at /srv/?2: check it "
                     "with smartctl and dmesg, or replace it;");
    ck_assert_uint_eq(status_slow_count(&status), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("status_links");
    TCase *tc = tcase_create("status_links");

    tcase_add_loop_test(tc, faults_are_grouped_by_their_likely_cause, 0,
                        sizeof cases / sizeof *cases);
    tcase_add_test(tc,
                   a_neighbour_names_a_slow_disk_only_while_its_node_is_down);
    suite_add_tcase(suite, tc);
    return run_suite(suite);
}
