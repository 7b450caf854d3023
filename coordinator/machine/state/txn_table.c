/* SPDX-License-Identifier: Apache-2.0 */
/* The transaction table and its indexes by id, label and request key. */
#include "coordinator/machine/state/txn_table.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/machine/state/catalog.h"

/* A request that began a transaction or started a load in one. */
struct txn_request {
    struct index_link link;
    struct request_key key;
    struct txn *txn;
};

/* Bytes charged for a finished transaction. */
enum {
    RECORD_BYTES = 400, /* the transaction and its index entries */
    RECORD_LOAD_BYTES = 200,
    RECORD_TABLE_BYTES = 24
};

static uint64_t key_hash(const struct request_key *key)
{
    uint64_t words[3] = {key->node, key->epoch, key->request};
    return checksum64(words, sizeof words);
}

static uint64_t label_hash(db_id db, const char *label)
{
    uint8_t bytes[sizeof db + LABEL_BYTES];
    size_t len = strnlen(label, LABEL_BYTES);
    memcpy(bytes, &db, sizeof db);
    memcpy(bytes + sizeof db, label, len);
    return checksum64(bytes, sizeof db + len);
}

static struct txn *txn_of_label_link(struct index_link *link)
{
    return (struct txn *)((char *)link - offsetof(struct txn, label_link));
}

void txn_list_append(struct txn_list *list, struct txn *txn)
{
    TG_CHECK(txn->prev == NULL && txn->next == NULL && list->last != txn);
    txn->prev = list->last;
    txn->next = NULL;
    if (list->last != NULL)
        list->last->next = txn;
    else
        list->first = txn;
    list->last = txn;
    list->count++;
}

void txn_list_remove(struct txn_list *list, struct txn *txn)
{
    *(txn->prev != NULL ? &txn->prev->next : &list->first) = txn->next;
    *(txn->next != NULL ? &txn->next->prev : &list->last) = txn->prev;
    txn->prev = txn->next = NULL;
    list->count--;
}

struct txn *txn_table_find(const struct txn_table *txns, txn_id id)
{
    return txn_ids_find(&txns->by_id, id);
}

struct txn *txn_table_find_label(const struct txn_table *txns, db_id db, const char *label)
{
    uint64_t hash = label_hash(db, label);
    struct index_link *link = txn_index_first(&txns->by_label, hash);
    for (; link != NULL; link = link->next) {
        struct txn *txn = txn_of_label_link(link);
        if (link->hash == hash && txn->db == db && strcmp(txn->label, label) == 0)
            return txn;
    }
    return NULL;
}

bool txn_table_needs_lookup(const struct txn_table *txns, db_id db, const char *label,
                            uint64_t free_until)
{
    return db != SYSTEM_DB_ID && free_until < txns->evicted &&
           (label_filter_may_contain(&txns->evicted_labels, db, label) ||
            label_filter_may_contain(&txns->old_labels, db, label));
}

void txn_table_set_archive_lost(struct txn_table *txns)
{
    label_filter_set_lost(&txns->evicted_labels);
    if (txns->old_labels.count > 0) /* it must stay zero below feature level 4 */
        label_filter_set_lost(&txns->old_labels);
}

static struct txn_request *find_request(const struct txn_table *txns, const struct request_key *key)
{
    uint64_t hash = key_hash(key);
    struct index_link *link = txn_index_first(&txns->by_request, hash);
    for (; link != NULL; link = link->next) {
        struct txn_request *request = (struct txn_request *)link;
        if (link->hash == hash && request_key_equal(&request->key, key))
            return request;
    }
    return NULL;
}

struct txn *txn_table_find_request(const struct txn_table *txns, const struct request_key *key)
{
    const struct txn_request *request = find_request(txns, key);
    return request == NULL ? NULL : request->txn;
}

void txn_table_add_request(struct txn_table *txns, const struct request_key *key, struct txn *txn)
{
    if (request_key_is_zero(key))
        return;
    struct txn_request *request = tg_must_calloc(1, sizeof *request);
    request->key = *key;
    request->txn = txn;
    txn_index_add(&txns->by_request, &request->link, key_hash(key));
}

/* A key belongs to the first transaction that used it, so others must not remove it. */
static void remove_request(struct txn_table *txns, const struct request_key *key,
                           const struct txn *txn)
{
    struct txn_request *request = find_request(txns, key);
    if (request == NULL || request->txn != txn)
        return;
    txn_index_remove(&txns->by_request, &request->link);
    free(request);
}

static struct txn_fence *find_fence(const struct txn_table *txns, const struct request_key *key)
{
    uint64_t hash = key_hash(key);
    struct index_link *link = txn_index_first(&txns->by_fence, hash);
    for (; link != NULL; link = link->next) {
        struct txn_fence *fence = (struct txn_fence *)link;
        if (link->hash == hash && request_key_equal(&fence->key, key))
            return fence;
    }
    return NULL;
}

bool txn_table_is_fenced(const struct txn_table *txns, const struct request_key *key)
{
    return find_fence(txns, key) != NULL;
}

void txn_table_add_fence(struct txn_table *txns, const struct request_key *key)
{
    TG_CHECK(txns->fence_count < TXN_FENCES_MAX && !txn_table_is_fenced(txns, key));
    struct txn_fence *fence = tg_must_calloc(1, sizeof *fence);
    fence->key = *key;
    fence->prev = txns->last_fence;
    *(fence->prev != NULL ? &fence->prev->next : &txns->first_fence) = fence;
    txns->last_fence = fence;
    txns->fence_count++;
    txn_index_add(&txns->by_fence, &fence->link, key_hash(key));
}

static void drop_fence(struct txn_table *txns, struct txn_fence *fence)
{
    *(fence->prev != NULL ? &fence->prev->next : &txns->first_fence) = fence->next;
    *(fence->next != NULL ? &fence->next->prev : &txns->last_fence) = fence->prev;
    txns->fence_count--;
    txn_index_remove(&txns->by_fence, &fence->link);
    free(fence);
}

void txn_table_drop_fences(struct txn_table *txns, node_id node, uint64_t epoch)
{
    for (struct txn_fence *fence = txns->first_fence, *next; fence != NULL; fence = next) {
        next = fence->next;
        if (fence->key.node == node && fence->key.epoch < epoch)
            drop_fence(txns, fence);
    }
}

/* The link to the user's entry, or the end of the list. */
static struct txn_user **find_user(struct txn_table *txns, const char *name)
{
    struct txn_user **link = &txns->users;
    while (*link != NULL && strcmp((*link)->name, name) != 0)
        link = &(*link)->next;
    return link;
}

const char *txn_table_user(struct txn_table *txns, const char *name)
{
    struct txn_user **link = find_user(txns, name);
    if (*link == NULL) {
        *link = tg_must_calloc(1, sizeof **link);
        memcpy((*link)->name, name, strnlen(name, NAME_BYTES - 1));
    }
    (*link)->txn_count++;
    return (*link)->name;
}

static void release_user(struct txn_table *txns, const char *name)
{
    struct txn_user **link = find_user(txns, name), *user = *link;
    TG_CHECK(user != NULL);
    if (--user->txn_count == 0) {
        *link = user->next;
        free(user);
    }
}

/* The index holds the newest transaction of a label; older ones are chained from it. */
static void add_label(struct txn_table *txns, struct txn *txn)
{
    struct txn *head = txn_table_find_label(txns, txn->db, txn->label);
    if (head == NULL || head->id < txn->id) {
        if (head != NULL) {
            txn_index_remove(&txns->by_label, &head->label_link);
            head->newer_label = txn;
        }
        txn->older_label = head;
        txn_index_add(&txns->by_label, &txn->label_link, label_hash(txn->db, txn->label));
        return;
    }
    struct txn *newer = head;
    while (newer->older_label != NULL && newer->older_label->id > txn->id)
        newer = newer->older_label;
    txn->older_label = newer->older_label;
    txn->newer_label = newer;
    if (txn->older_label != NULL)
        txn->older_label->newer_label = txn;
    newer->older_label = txn;
}

static void remove_label(struct txn_table *txns, struct txn *txn)
{
    struct txn *older = txn->older_label;
    if (older != NULL)
        older->newer_label = txn->newer_label;
    if (txn->newer_label != NULL) {
        txn->newer_label->older_label = older;
        return;
    }
    txn_index_remove(&txns->by_label, &txn->label_link);
    if (older != NULL)
        txn_index_add(&txns->by_label, &older->label_link, label_hash(txn->db, txn->label));
}

void txn_table_add(struct txn_table *txns, struct txn *txn)
{
    txn_ids_add(&txns->by_id, txn->id, txn);
    add_label(txns, txn);
}

uint64_t txn_charged_bytes(const struct txn *txn)
{
    return RECORD_BYTES + strlen(txn->label) + (txn->reason != NULL ? strlen(txn->reason) : 0) +
           (txn->input_digest != NULL ? strlen(txn->input_digest) : 0) +
           (uint64_t)txn->load_count * RECORD_LOAD_BYTES +
           (uint64_t)txn->table_count * RECORD_TABLE_BYTES;
}

static void remove_first(struct txn_table *txns, struct txn_list *list)
{
    struct txn *txn = list->first;
    txn_list_remove(list, txn);
    remove_label(txns, txn);
    remove_request(txns, &txn->begin_key, txn);
    for (uint32_t i = 0; i < txn->load_count; i++)
        remove_request(txns, &txn->loads[i].key, txn);
    txn_ids_remove(&txns->by_id, txn->id);
    release_user(txns, txn->user);
    txn_free(txn);
}

void txn_table_add_finished(struct txn_table *txns, struct txn *txn)
{
    TG_CHECK(txn->state == TXN_ABORTED || (txn->state == TXN_VISIBLE && txn->confirmed));
    TG_CHECK(txn->publish_count == 0);
    if (txn->db == SYSTEM_DB_ID) {
        if (txns->system.count == TXN_SYSTEM_KEPT)
            remove_first(txns, &txns->system);
        txn_list_append(&txns->system, txn);
        return;
    }
    txn_list_append(&txns->finished, txn);
    txns->finished_bytes += txn_charged_bytes(txn);
}

void txn_table_evict(struct txn_table *txns)
{
    struct txn *txn = txns->finished.first;
    TG_CHECK(txn != NULL && txns->finished_bytes >= txn_charged_bytes(txn));
    txns->finished_bytes -= txn_charged_bytes(txn);
    txns->evicted++;
    remove_first(txns, &txns->finished);
}

static void free_list(struct txn_list *list)
{
    for (struct txn *txn = list->first, *next; txn != NULL; txn = next) {
        next = txn->next;
        txn_free(txn);
    }
}

void txn_table_close(struct txn_table *txns)
{
    for (uint64_t i = 0; i < txns->by_request.chains; i++) {
        struct index_link *link = txn_index_chain(&txns->by_request, i);
        for (struct index_link *next; link != NULL; link = next) {
            next = link->next;
            free(link);
        }
    }
    for (struct txn_fence *fence = txns->first_fence, *next; fence != NULL; fence = next) {
        next = fence->next;
        free(fence);
    }
    for (struct txn_user *user = txns->users, *next; user != NULL; user = next) {
        next = user->next;
        free(user);
    }
    free_list(&txns->open);
    free_list(&txns->publishing);
    free_list(&txns->finished);
    free_list(&txns->system);
    record_close(label_filter_record, &txns->evicted_labels);
    record_close(label_filter_record, &txns->old_labels);
    txn_index_close(&txns->by_label);
    txn_index_close(&txns->by_request);
    txn_index_close(&txns->by_fence);
    txn_ids_close(&txns->by_id);
    *txns = (struct txn_table){0};
}
