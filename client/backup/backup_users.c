/* SPDX-License-Identifier: Apache-2.0 */
/* Uses CREATE USER and GRANT, so that the audit trail has each of them. */
#include "client/backup/backup_users.h"

#include <string.h>

#include "client/backup/backup_format.h"
#include "common/base/ascii.h"

static bool agree(const struct json_value *a, const struct json_value *b, const char *key)
{
    return strcmp(backup_text(a, key), backup_text(b, key)) == 0;
}

/* The element of holder[list] that has the same two members as `like`, or NULL. */
static const struct json_value *find(const struct json_value *holder, const char *list,
                                     const struct json_value *like, const char *key,
                                     const char *other_key)
{
    JSON_FOR_EACH (element, json_value_get(holder, list))
        if (agree(element, like, key) && agree(element, like, other_key))
            return element;
    return NULL;
}

static const struct json_value *find_user(const struct json_value *snapshot,
                                          const struct json_value *user)
{
    return find(snapshot, "users", user, "name", "name");
}

/* A restore makes each grant with one statement, so it is there in full or not at all. */
static bool has_grant(const struct json_value *user, const struct json_value *grant)
{
    const struct json_value *found = find(user, "grants", grant, "database", "table");
    const struct json_value *have = json_value_get(found, "privileges");
    const struct json_value *want = json_value_get(grant, "privileges");
    bool is_equal = found != NULL && json_value_count(have) == json_value_count(want);

    for (size_t i = 0; is_equal && i < json_value_count(want); i++)
        is_equal = slice_equal(json_value_text(json_value_at(have, i)),
                               json_value_text(json_value_at(want, i)));
    return is_equal;
}

static bool is_part_of(const struct json_value *existing, const struct json_value *user)
{
    JSON_FOR_EACH (grant, json_value_get(existing, "grants"))
        if (!has_grant(user, grant))
            return false;
    return agree(existing, user, "password_hash");
}

static bool is_requester(const struct json_value *cluster, const struct json_value *user)
{
    return strcmp(backup_text(user, "name"), backup_text(cluster, "requested_by")) == 0;
}

int backup_users_check(struct backup_session *s, const struct json_value *snapshot)
{
    backup_session_target(s, NULL, "_backup?users_only=true");
    int err = backup_session_snapshot(s, "POST");
    if (err != 0)
        return tg_wrap(s->msg, err, "could not restore a cluster");
    JSON_FOR_EACH (user, json_value_get(snapshot, "users")) {
        const struct json_value *existing = find_user(s->data, user);

        if (existing != NULL && !is_requester(s->data, user) && !is_part_of(existing, user))
            return tg_fail(s->msg, TG_EXISTS,
                           "user %s exists, with another password or other grants than in the "
                           "backup; restore into a new cluster, or drop that user, which loses its "
                           "present password and grants",
                           backup_text(user, "name"));
    }
    return 0;
}

static void append_object(const char *name, struct buf *sql)
{
    if (name[0] != '\0')
        ascii_backquote(name, sql);
    else
        buf_append_u8(sql, '*');
}

static int restore_grant(struct backup_session *s, const char *user, const struct json_value *grant)
{
    const struct json_value *privileges = json_value_get(grant, "privileges");
    struct buf sql = BUF_INIT;

    for (size_t i = 0; i < json_value_count(privileges); i++) {
        const struct slice privilege = json_value_text(json_value_at(privileges, i));

        buf_append_str(&sql, i == 0 ? "GRANT " : ", ");
        buf_append(&sql, privilege.data, privilege.len);
    }
    buf_append_str(&sql, " ON ");
    append_object(backup_text(grant, "database"), &sql);
    buf_append_u8(&sql, '.');
    append_object(backup_text(grant, "table"), &sql);
    buf_append_str(&sql, " TO ");
    ascii_backquote(user, &sql);
    return backup_session_sql(s, &sql);
}

/* IF NOT EXISTS makes the statement safe to repeat. */
static int create_user(struct backup_session *s, const struct json_value *user)
{
    struct buf sql = BUF_INIT;

    buf_append_str(&sql, "CREATE USER IF NOT EXISTS ");
    ascii_backquote(backup_text(user, "name"), &sql);
    buf_append_str(&sql, " IDENTIFIED BY PASSWORD ");
    json_append_cstr(&sql, backup_text(user, "password_hash"));
    return backup_session_sql(s, &sql);
}

/* Returns 0 if the restore goes on. */
static int note_outcome(struct backup_session *s, const struct backup_options *options,
                        const char *what, const struct json_value *user, int err)
{
    if (err != 0)
        tg_wrap(s->msg, err, "could not restore %s %s", what, backup_text(user, "name"));
    if (err == 0 || backup_is_disconnected(err))
        return err;
    options->failure(s->msg->text);
    return 0;
}

static int create_if_missing(struct backup_session *s, const struct json_value *cluster,
                             const struct json_value *user, const struct backup_options *options)
{
    struct tg_errmsg text;

    if (find_user(cluster, user) == NULL)
        return note_outcome(s, options, "user", user, create_user(s, user));
    tg_fail(&text, 0, "user %s %s", backup_text(user, "name"),
            is_requester(cluster, user)
                ? "runs the restore, and keeps the password and grants of this cluster"
                : "exists with the backup's password, and gets the rest of its grants");
    options->notice(text.text);
    return 0;
}

static int grant_missing(struct backup_session *s, const struct json_value *cluster,
                         const struct json_value *user, const struct backup_options *options)
{
    const struct json_value *existing = find_user(cluster, user);
    struct json_iter grants;
    int err = 0;

    json_iter_init(&grants, json_value_get(user, "grants"));
    for (const struct json_value *grant; err == 0 && json_iter_element(&grants, &grant);)
        if (existing != NULL && !is_requester(cluster, user) && !has_grant(existing, grant))
            err = note_outcome(s, options, "a grant of user", user,
                               restore_grant(s, backup_text(user, "name"), grant));
    return err;
}

/* The second pass checks again, because someone else may have created a user of the same name. */
int backup_users_restore(struct backup_session *s, const struct json_value *snapshot,
                         const struct backup_options *options)
{
    int err = 0;

    for (int pass = 0; pass < 2 && err == 0 && (err = backup_users_check(s, snapshot)) == 0;
         pass++) {
        const struct json_value *cluster = s->data;
        struct json_doc *doc = s->doc;
        struct json_iter users;

        s->doc = NULL;
        json_iter_init(&users, json_value_get(snapshot, "users"));
        for (const struct json_value *user; err == 0 && json_iter_element(&users, &user);)
            err = pass == 0 ? create_if_missing(s, cluster, user, options)
                            : grant_missing(s, cluster, user, options);
        json_doc_close(doc);
    }
    return err;
}
