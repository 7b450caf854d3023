/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that surround the loads of an import: the table, the label and the transaction.
 * Errors are those of client_request and client_envelope unless noted. */
#ifndef TG_CLIENT_IMPORT_DESTINATION_H
#define TG_CLIENT_IMPORT_DESTINATION_H

#include <inttypes.h>

#include "client/client.h"
#include "client/import/column_list.h"
#include "common/catalog/txn.h"

enum own_ddl_kind { OWN_DDL_NONE, OWN_DDL_CREATE, OWN_DDL_ALTER };

/* The statement with which the import has created or altered the table. */
struct own_ddl {
    enum own_ddl_kind kind;
    uint64_t table_id; /* this and the version are from its response; 0 if that has none */
    uint64_t version;
};

/* The last response to _describe. Starts zeroed; its owner closes `doc`. */
struct kept_description {
    struct json_doc *doc;
    const struct json_value *table;
    uint64_t received_ms;
    bool is_trusted; /* the next destination_columns may use it, if it is recent */
};

struct destination {
    struct client *client;
    const char *db;
    const char *table;
    const char *label;
    const char *digest;  /* of the input, for the precommit and the commit; may be NULL */
    bool is_preemptible; /* the next attempt under the label may abort the transaction */
    /* An earlier run may have left an open transaction that is not preemptible, and no other client is
     * expected to use the label. */
    bool cancels_open;
    bool was_preempted;     /* set by destination_abort */
    uint64_t txn;           /* set by destination_begin */
    bool lacks_database;    /* set by destination_columns */
    uint64_t table_id;      /* likewise */
    bool has_key;           /* UNIQUE or AGGREGATE; likewise */
    bool has_version;       /* something has been committed to the table; likewise */
    uint64_t guessed_from;  /* while it is empty, as in load_guess_source, or 0; likewise */
    char zone[NAME_BYTES];  /* the table's own, or ""; likewise */
    char exact[NAME_BYTES]; /* its property if that binds every load, or ""; likewise */
    bool has_sequence;      /* likewise */
    uint64_t created_us;    /* this and the next three: set by destination_history */
    uint64_t committed;     /* the last version */
    bool has_unlisted_rows; /* of files, perhaps, that a backup or an earlier table had */
    bool may_repeat_folder; /* the same, or a dump may have brought them */
    uint64_t files_end;     /* unless 0, a commit needs a list of one file fewer than this */
    uint64_t files_mark;    /* unless 0, a load of one request also needs this loaded_file_mark */
    uint64_t replaces;      /* unless 0, a commit also reverts this version */
    struct own_ddl ddl;     /* set by destination_create and destination_alter */
    bool is_aborted;        /* the server has confirmed that `txn` is aborted */
    struct kept_description *kept; /* may be NULL */
    struct tg_errmsg msg;
};

/* A format for the condition on a list of files. It takes the list's length, its mark and the table's id. */
#define IF_FILES_HEADER "if_files: %" PRIu64 ":%" PRIu64 ":%" PRIu64 "\r\n"

/* What the committed transaction of a label has loaded into the table. */
struct stored_input {
    bool has_size;                   /* false for a label from a backup */
    uint64_t rows;                   /* without those that were filtered or not selected */
    uint64_t bytes;                  /* as they were sent */
    char digest[INPUT_DIGEST_BYTES]; /* "" if its client gave none */
};

/* Gets the table's response to _describe, which is valid until the next request. */
int destination_describe(struct destination *destination, const struct json_value **description);
/* Describes the table in `destination`, and adds its columns. TG_NOT_FOUND if the table or its database
 * does not exist. */
int destination_columns(struct destination *destination, struct column_list *columns);
/* The default zone of loads. */
int destination_cluster_zone(struct destination *destination, char zone[NAME_BYTES]);
/* Runs a CREATE TABLE statement, creating the database if destination_columns missed it. */
int destination_create(struct destination *destination, const char *statement);
/* Runs an ALTER TABLE statement that names the database. */
int destination_alter(struct destination *destination, const char *statement);
/* The creation time distinguishes the table from a dropped one of the same name. */
int destination_history(struct destination *destination);
/* Aborts the transaction that an interrupted run has left under the label, if it is preemptible, or
 * with cancels_open if it has not precommitted. TG_EXISTS if the label has committed, however long ago, and TG_REFUSED if it stays
 * in use. */
int destination_free_label(struct destination *destination);
/* Frees the label in that way, and begins a transaction. */
int destination_begin(struct destination *destination);
/* TG_EXISTS if the label has committed. */
int destination_check_uncommitted(struct destination *destination);
/* Describes the load of a committed label that the user has given. TG_REFUSED as above, and if the
 * label is too old to prove a retry. */
int destination_stored_input(struct destination *destination, struct stored_input *stored);
/* Returns true to end the search. The instant is valid until the next request. */
typedef bool instant_visitor(void *data, const struct json_value *instant);
/* Visits the instants of the table that match `filter`, a query string of _timeline, the newest first.
 * TG_REFUSED if the search has not ended after 100,000 instants or about five minutes. */
int destination_visit_instants(struct destination *destination, const char *filter,
                               instant_visitor *visit, void *data);
/* Likewise for the instants whose label matches `pattern`. That is a label, or the start
 * of one followed by '%'. */
int destination_visit_labels(struct destination *destination, const char *pattern,
                             instant_visitor *visit, void *data);
/* `operation` is "commit" or "precommit". Repeats the request if it gets no response. TG_DATA_QUALITY if
 * the version in `replaces` cannot be reverted. */
int destination_end(struct destination *destination, const char *operation);
/* Aborts in that way. The timeline shows the start of `reason`, which may be destination->msg.text. */
int destination_abort(struct destination *destination, const char *reason);
/* Commits a precommitted transaction in that way, unless its table has changed since (TG_REFUSED). */
int destination_commit_unchanged(struct destination *destination);
/* Likewise, but fails with TG_CONFLICT if the partitions that it writes have changed since that time. */
int destination_commit_unchanged_since(struct destination *destination, uint64_t since_us);
/* Reads the precommitted transaction through the route _check, with a client of its own, because that
 * may take as long as a load. Sets *doc to the response, which has `member`. The caller closes it, also
 * after an error. */
int destination_check(struct destination *destination, const struct client_options *options,
                      const char *query, const char *member, struct json_doc **doc);

#endif
