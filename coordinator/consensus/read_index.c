/* SPDX-License-Identifier: Apache-2.0 */
/* Confirms leadership in rounds of requests to the voters. */
#include "coordinator/consensus/read_index.h"

#include "common/base/check.h"
#include "common/base/log.h"

static bool ids_contain(const struct read_index_ids *ids, uint64_t id)
{
    for (uint32_t i = 0; i < ids->count; i++)
        if (ids->list[i] == id)
            return true;
    return false;
}

static void ids_add(struct read_index_ids *ids, uint64_t id)
{
    TG_CHECK(ids->count < sizeof ids->list / sizeof ids->list[0]);
    ids->list[ids->count++] = id;
}

static bool is_voter(const struct read_index_view *view, uint64_t id)
{
    for (uint32_t i = 0; i < view->servers.count; i++)
        if (view->servers.list[i].id == id)
            return view->servers.list[i].role == CONSENSUS_VOTER;
    return false;
}

/* Whether the leader and these servers are a majority of the voters. A leader that is being removed is
 * not a voter itself. */
static bool is_majority(const struct read_index_view *view, const struct read_index_ids *ids)
{
    uint32_t voters = 0, votes = 0;

    for (uint32_t i = 0; i < view->servers.count; i++) {
        const struct consensus_server *server = &view->servers.list[i];

        if (server->role != CONSENSUS_VOTER)
            continue;
        voters++;
        votes += server->id == view->self || ids_contain(ids, server->id);
    }
    return 2 * votes > voters;
}

static void ask(struct read_index *reads, const struct read_index_view *view, uint64_t id)
{
    if (id == view->self || !is_voter(view, id) || ids_contain(&reads->asked, id))
        return;
    ids_add(&reads->asked, id);
    reads->unanswered++;
    reads->ask(reads->data, id, reads->round);
}

static void ask_all(struct read_index *reads, const struct read_index_view *view)
{
    reads->ask_all_us = 0;
    for (uint32_t i = 0; i < view->servers.count; i++)
        ask(reads, view, view->servers.list[i].id);
}

static void start_round(struct read_index *reads, const struct read_index_view *view)
{
    const struct read_index_ids fastest = reads->confirmed;

    reads->confirming = reads->waiting;
    reads->waiting = (struct request_list){0};
    reads->running = true;
    reads->round++;
    reads->term = view->term;
    reads->commit_index = view->commit_index;
    reads->ask_all_us = view->now.monotonic_us + READ_INDEX_ASK_ALL_US;
    reads->unanswered = reads->asked.count = reads->confirmed.count = 0;
    if (reads->round % READ_INDEX_ASK_ALL_ROUNDS == 0 || !is_majority(view, &fastest))
        ask_all(reads, view);
    for (uint32_t i = 0; i < fastest.count && !is_majority(view, &reads->asked); i++)
        ask(reads, view, fastest.list[i]);
}

static void finish_all(struct read_index *reads, struct request_list *list, int err)
{
    for (struct consensus_request *request; (request = request_list_take(list)) != NULL;)
        proposer_finish(reads->proposer, request, err);
}

/* Raft has connections of its own, so an entry may commit although the voters cannot be asked. */
static void move_to_log(struct read_index *reads, struct request_list *list,
                        struct proposer_time now)
{
    for (struct consensus_request *request; (request = request_list_take(list)) != NULL;)
        proposer_add_barrier(reads->proposer, 0, now, request);
}

static void end_round(struct read_index *reads, bool failed)
{
    if (failed != reads->failing)
        log_info("raft", "%s",
                 failed ? "no majority confirms leadership over RPC; reads use the log"
                        : "a majority confirms leadership over RPC again");
    reads->failing = failed;
    reads->running = false;
}

static void continue_round(struct read_index *reads, const struct read_index_view *view)
{
    TG_CHECK(reads->term == view->term);
    if (reads->ask_all_us != 0 && !is_majority(view, &reads->confirmed) &&
        (reads->unanswered == 0 || view->now.monotonic_us >= reads->ask_all_us))
        ask_all(reads, view);
    if (is_majority(view, &reads->confirmed)) {
        if (view->applied_index < reads->commit_index)
            return;
        finish_all(reads, &reads->confirming, 0);
        end_round(reads, false);
    } else if (reads->unanswered == 0) {
        move_to_log(reads, &reads->confirming, view->now);
        end_round(reads, true);
    }
}

void read_index_turn(struct read_index *reads, const struct read_index_view *view)
{
    if (reads->running)
        continue_round(reads, view);
    if (!reads->running && reads->waiting.count > 0) {
        start_round(reads, view);
        continue_round(reads, view); /* a single voter needs no response */
    }
    if (reads->failing) {
        move_to_log(reads, &reads->confirming, view->now);
        move_to_log(reads, &reads->waiting, view->now);
    }
}

void read_index_add(struct read_index *reads, struct consensus_request *request)
{
    TG_CHECK(request->done != NULL);
    request->changes_past_reads = false;
    if (!reads->proposer->leading)
        proposer_finish(reads->proposer, request, TG_NOT_LEADER);
    else if (reads->waiting.count >= PROPOSER_WAITING_MAX)
        proposer_finish(reads->proposer, request, TG_BUSY);
    else
        request_list_add(&reads->waiting, request);
}

void read_index_report(struct read_index *reads, uint64_t id, uint64_t round, uint64_t term)
{
    if (!reads->running || round != reads->round)
        return;
    TG_CHECK(reads->unanswered > 0);
    reads->unanswered--;
    if (term == reads->term)
        ids_add(&reads->confirmed, id);
}

void read_index_step_down(struct read_index *reads)
{
    finish_all(reads, &reads->confirming, TG_NOT_LEADER);
    finish_all(reads, &reads->waiting, TG_NOT_LEADER);
    reads->running = reads->failing = false;
}
