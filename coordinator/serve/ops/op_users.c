/* SPDX-License-Identifier: Apache-2.0 */
/* Statements on users, and the leader's side of common/login/user_sync.h.
 *
 * A change responds once every node has acknowledged it or has an expired lease. From then on, no
 * node admits a request by the old table. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/serve/ops/op_call.h"

/* ---- Polls ---- */

static struct users_lease *find_lease(struct op_waits *waits, bool is_coordinator, uint64_t id)
{
    for (size_t i = 0; i < USERS_LEASES_MAX; i++)
        if (waits->leases[i].poll.is_coordinator == is_coordinator &&
            waits->leases[i].poll.id == id)
            return &waits->leases[i];
    return NULL;
}

static void record_poll(struct op_waits *waits, const struct users_poll *poll, uint64_t now_ms)
{
    struct users_lease *lease = find_lease(waits, poll->is_coordinator, poll->id);

    if (lease == NULL) {
        lease = waits->leases;
        for (size_t i = 1; i < USERS_LEASES_MAX; i++)
            if (waits->leases[i].polled_ms < lease->polled_ms)
                lease = &waits->leases[i];
    }
    *lease = (struct users_lease){*poll, now_ms};
    if (waits->first_poll_ms == 0)
        waits->first_poll_ms = now_ms;
}

static bool is_unchanged(const struct op_call *call)
{
    return op_state(call)->users.version == call->waits_for;
}

/* A barrier would make an idle cluster write to its log. Without one, a leader that has been cut
 * off still renews leases until it steps down, after about an election timeout. */
static int encode_users(const struct op_call *call, struct json_writer *out, struct tg_errmsg *msg)
{
    (void)msg;
    if (!consensus_is_leader(call->context.consensus))
        return TG_NOT_LEADER;
    if (!is_unchanged(call))
        record_encode(users_record, &op_state(call)->users, out->out);
    return out->out->err;
}

void op_poll_users(struct op_call *call, const struct users_poll *poll)
{
    if (call->context.waits != NULL)
        record_poll(call->context.waits, poll, op_now_ms(call));
    call->waits_for = poll->version;
    call->print = encode_users;
    op_wait(call, is_unchanged, poll->wait ? USERS_POLL_MS : 0);
}

/* ---- Changes ---- */

static bool may_use_old_table(const struct op_call *call, bool is_coordinator, uint64_t id)
{
    struct op_waits *waits = call->context.waits;
    const struct users_lease *lease = find_lease(waits, is_coordinator, id);

    if (lease == NULL) /* it may have one from the previous leader */
        return waits->first_poll_ms == 0 || op_now_ms(call) < waits->first_poll_ms + USERS_LEASE_MS;
    return lease->poll.version < call->waits_for &&
           op_now_ms(call) < lease->polled_ms + USERS_LEASE_MS;
}

static bool is_propagating(const struct op_call *call)
{
    const struct state *state = op_state(call);

    for (uint32_t i = 0; i < state->participants.count; i++)
        if (may_use_old_table(call, false, state->participants.list[i].node))
            return true;
    for (uint32_t i = 0; i < state->coordinators.count; i++)
        if (may_use_old_table(call, true, state->coordinators.list[i].id))
            return true;
    return may_use_old_table(call, true, call->context.self);
}

static int on_changed(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->waits_for = call->applied->time_us;
    op_wait(call, is_propagating, USERS_LEASE_MS);
    return 0;
}

enum { PASSWORD_INTERVAL_MS = 60 * 1000, PASSWORD_BURST = 10 };

/* Changing one's own password needs no privilege, and adds an event to the audit trail. The limit is the
 * generic cell rate algorithm (ITU-T I.371). */
static bool admit_own_password(const struct op_call *call)
{
    const struct users *users = &op_state(call)->users;
    const struct user *user = users_find(users, call->user);
    const uint64_t now_ms = op_now_ms(call);

    if (call->context.waits == NULL || user == NULL ||
        users_allow(users, call->user, PRIV_ADMIN, "", ""))
        return true;
    uint64_t *due_ms = &call->context.waits->password_due_ms[user - users->list];
    if (*due_ms > now_ms + (PASSWORD_BURST - 1) * PASSWORD_INTERVAL_MS)
        return false;
    *due_ms = MAX(*due_ms, now_ms) + PASSWORD_INTERVAL_MS;
    return true;
}

/* A user keeps the kind of hash, and an empty password needs no salt. */
static bool wants_salt(const struct op_call *call)
{
    const struct state *state = op_state(call);
    const struct user *user = users_find(&state->users, call->stmt.user.name);
    const struct password_hash empty = password_hash_of("");

    if (call->stmt.password[0] == '\0' || call->stmt.plugin != STATEMENT_PLUGIN_DEFAULT)
        return call->stmt.password[0] != '\0' && call->stmt.plugin == STATEMENT_PLUGIN_SALTED;
    if (user != NULL && call->stmt.user.action == USER_SET_PASSWORD &&
        !password_hash_equal(&user->password, &empty))
        return user->salted[0] != '\0';
    return call->context.has_tls;
}

static int salt_password(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    call->stmt.user.password = (struct password_hash){{0}};
    password_salted_of(call->stmt.password, random_system(), call->stmt.user.salted);
    return 0;
}

static int propose_change(struct op_call *call, struct tg_errmsg *msg)
{
    (void)msg;
    op_propose(
        call,
        &(struct command){.type = COMMAND_USER_CHANGE, .user_change = {call->key, call->stmt.user}},
        on_changed);
    return 0;
}

void op_change_user(struct op_call *call)
{
    struct tg_errmsg msg;

    if (!admit_own_password(call))
        op_fail(
            call, TG_LIMIT,
            TG_ERRMSG("could not set the password: it was changed too often; retry in a minute"));
    else if (wants_salt(call))
        op_offload(call, salt_password, propose_change);
    else
        propose_change(call, &msg);
}

/* ---- SHOW GRANTS, in Doris's notation ---- */

static void append_privileges(uint32_t privileges, struct buf *text)
{
    for (uint32_t bit = 1; bit < PRIV_ALL; bit <<= 1) {
        const char *name = privilege_name(bit);

        if ((privileges & bit) == 0)
            continue;
        buf_printf(text, "%s%c", (privileges & (bit - 1)) != 0 ? "," : "", name[0]);
        while (*++name != '\0')
            buf_append_u8(text, (uint8_t)tolower((unsigned char)*name));
    }
}

/* Prints the grants whose object has this many names: none, a database, or also a table. */
static void print_level(const struct user *user, int names, struct result *out)
{
    struct buf text = BUF_INIT;

    for (uint32_t i = 0; i < user->grant_count; i++) {
        const struct grant *grant = &user->grants[i];

        if ((grant->db[0] != '\0') + (grant->table[0] != '\0') != names)
            continue;
        if (names > 0)
            buf_printf(&text, "%sinternal.%s%s%s: ", text.len > 0 ? "; " : "", grant->db,
                       names > 1 ? "." : "", grant->table);
        append_privileges(grant->privileges, &text);
    }
    result_text(out, text.len > 0 ? buf_cstr(&text) : NULL);
    TG_CHECK_MEMORY(text.err == 0);
    buf_close(&text);
}

static void print_user(const struct user *user, struct result *out)
{
    char identity[NAME_BYTES + 8];

    snprintf(identity, sizeof identity, "'%s'@'%%'", user->name);
    result_text(out, identity);
    for (int names = 0; names <= 2; names++)
        print_level(user, names, out);
}

/* As in MySQL, but always without the hash. */
static void print_create_user(const struct user *user, struct result *out)
{
    char text[NAME_BYTES + 128];

    snprintf(text, sizeof text, "CREATE USER for %s@%%", user->name);
    result_begin(out, &(struct result_heading){text, RESULT_TEXT}, 1);
    snprintf(text, sizeof text, "CREATE USER '%s'@'%%' IDENTIFIED WITH '%s' AS '<secret>'",
             user->name, user->salted[0] != '\0' ? PASSWORD_PLUGIN_SALTED : PASSWORD_PLUGIN_NATIVE);
    result_text(out, text);
}

int op_list_grants(const struct op_call *call, struct result *out, struct tg_errmsg *msg)
{
    static const struct result_heading columns[] = {{"UserIdentity", RESULT_TEXT},
                                                    {"GlobalPrivs", RESULT_TEXT},
                                                    {"DatabasePrivs", RESULT_TEXT},
                                                    {"TablePrivs", RESULT_TEXT}};
    const struct user root = {
        .name = ROOT_USER, .grant_count = 1, .grants = &(struct grant){.privileges = PRIV_ADMIN}};
    const struct users *users = &op_state(call)->users;
    const char *name = call->stmt.user.name;
    const struct user *first =
        call->stmt.full || strcmp(name, ROOT_USER) == 0 ? &root : users_find(users, name);

    if (first == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "Unknown user '%s'", name);
    if (call->stmt.shows_create_user) {
        print_create_user(first, out);
        return 0;
    }
    result_begin(out, RESULT_COLUMNS(columns));
    print_user(first, out);
    for (uint32_t i = 0; call->stmt.full && i < users->count; i++)
        print_user(&users->list[i], out);
    return 0;
}
