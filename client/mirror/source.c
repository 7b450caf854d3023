/* SPDX-License-Identifier: Apache-2.0 */
/* All queries use the simple protocol, which is the only one that replication connections have. */
#include "client/mirror/source.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "client/mirror/session.h"
#include "common/base/check.h"

const char *const source_setting_names[] = {"slot",    "tables", "column_rules", "as_text",
                                            "as_null", "types",  "excluded",     "publication"};

/* Overrides whatever the server, the database, the role or the URL say about the text of values, and
 * about timeouts. TCP's keepalives release the slot if this machine disappears. */
static const char SESSION[] =
    "SET search_path = pg_catalog; "
    "SELECT set_config(name, value, false) FROM pg_settings JOIN (VALUES "
    "  ('client_encoding', 'UTF8'), ('DateStyle', 'ISO, YMD'), ('IntervalStyle', 'postgres'), "
    "  ('TimeZone', 'UTC'), ('extra_float_digits', '3'), ('bytea_output', 'hex'), "
    "  ('lc_monetary', 'C'), ('row_security', 'off'), ('quote_all_identifiers', 'off'), "
    "  ('standard_conforming_strings', 'on'), ('client_min_messages', 'error'), ('jit', 'off'), "
    "  ('default_transaction_read_only', 'off'), ('max_parallel_workers_per_gather', '0'), "
    "  ('default_transaction_isolation', 'read committed'), ('statement_timeout', '0'), "
    "  ('lock_timeout', '0'), ('transaction_timeout', '0'), "
    "  ('tcp_keepalives_idle', '30'), ('tcp_keepalives_interval', '10'), "
    "  ('tcp_keepalives_count', '3') "
    ") AS wanted (name, value) USING (name) ";

/* The selected tables. */
static const char SELECTED[] = "SELECT * FROM (" SQL_TABLES ") c WHERE is_selected ";

/* Their partitions at all levels, their columns, the labels of small enums, the base types of domains, and
 * the other user-defined types that each table uses. Renaming a label changes values without a message.
 * So does renaming an object, for the types in `naming`. */
static const char PARTS[] =
    "part AS (SELECT pg_partition_root(c.oid)::oid AS root, c.*, i.xmin AS attached_by "
    "  FROM pg_class c JOIN pg_inherits i ON inhrelid = c.oid "
    "  WHERE relispartition AND relkind IN ('r', 'p', 'f')), "
    "excluded AS MATERIALIZED (SELECT entry, coalesce(pg_partition_root(oid), oid)::oid AS root "
    "  FROM (" SQL_EXCLUDED ") e), "
    "rule AS (" SQL_COLUMN_RULES "), "
    "chosen AS MATERIALIZED (SELECT DISTINCT ON (id) id, as_type FROM rule, unnest(covered) id "
    "  WHERE flag = 'as_type' ORDER BY id, priority DESC, entry), "
    "invalid_as_null AS MATERIALIZED "
    "  (SELECT unnest(covered) FROM rule WHERE flag = 'invalid_as_null'), "
    "as_null AS MATERIALIZED (SELECT unnest(covered) FROM rule WHERE flag = 'as_null'), "
    "suspect AS (SELECT unnest(suspects) AS id, column_names FROM rule), "
    "col AS NOT MATERIALIZED (SELECT " SQL_COLUMN_ID " AS id, "
    "    xmin AS altered_by, *, attgenerated = '' OR attgenerated = 's' AND "
    "    current_setting('server_version_num')::int >= 180000 "
    "    AND NOT (SELECT omits_generated FROM pub) AS is_sent "
    "  FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped), "
    "enum AS (SELECT enumtypid, json_agg(enumlabel ORDER BY oid) AS labels, "
    "    string_agg(xmin || ' ', '' ORDER BY oid) AS labeled_by "
    "  FROM pg_enum GROUP BY 1 HAVING count(*) <= 100), "
    "domain (type, base, modifier) AS ( "
    "  SELECT oid, typbasetype, typtypmod FROM pg_type WHERE typtype = 'd' UNION ALL "
    "  SELECT type, typbasetype, typtypmod FROM domain JOIN pg_type ON oid = base AND typtype = "
    "'d'), "
    "nested (top, type) AS ( "
    "  SELECT atttypid, atttypid FROM t JOIN col ON attrelid = t.oid UNION "
    "  SELECT top, inside FROM nested JOIN pg_type y ON y.oid = type, LATERAL ( "
    "    VALUES (typbasetype), (typelem) UNION ALL "
    "    SELECT atttypid FROM col WHERE attrelid = typrelid UNION ALL "
    "    SELECT rngsubtype FROM pg_range WHERE y.oid IN (rngtypid, rngmultitypid)) i (inside)), "
    "used (root, type) AS (SELECT DISTINCT t.oid, type FROM t JOIN col ON attrelid = t.oid "
    "  JOIN nested ON top = atttypid "
    "  WHERE type >= 16384 AND top NOT IN (SELECT enumtypid FROM enum)), "
    "naming AS MATERIALIZED (SELECT top FROM nested JOIN pg_type ON oid = type "
    "  WHERE oid < 16384 AND typname ~ '^(reg|aclitem)') ";

/* Describes the elements of a column whose arrays can become lists; otherwise NULL. Types such as point
 * and int2vector have elements too, but another syntax. */
#define SQL_ELEMENT                                                                                \
    "CASE WHEN coalesce(as_type <> 'STRING', current_setting('tidegate.types') <> '') THEN "       \
    "  (SELECT json_build_object('base', coalesce(d.base, e.oid)::int8, 'delimiter', e.typdelim, " \
    "      'modifier', nullif(coalesce(d.modifier, domain.modifier, atttypmod), -1)) "             \
    "    FROM pg_type y JOIN pg_type e ON e.oid = y.typelem "                                      \
    "    LEFT JOIN domain d ON d.type = e.oid AND d.base NOT IN (SELECT type FROM domain) "        \
    "    WHERE y.oid = coalesce(domain.base, atttypid) AND y.typoutput = 'array_out'::regproc) "   \
    "END"

/* The bounds of a table's partitions, if it has ranges or lists of one column, with the usual operators.
 * Bounds would reveal the values of a left-out column, and too many would make the definition too long. */
#define SQL_PARTITIONING                                                                           \
    "(SELECT json_build_object('column', attnum, 'strategy', partstrat, "                          \
    "  'detaching', (SELECT count(*) FROM pg_inherits WHERE pg_partition_root(inhparent) = t.oid " \
    "    AND pg_partition_root(inhrelid) IS DISTINCT FROM t.oid), "                                \
    "  'bounds', (SELECT json_object_agg(p.oid, (SELECT json_agg(coalesce(word[1], word[2])) "     \
    "      FROM regexp_matches(bound, $$'((?:[^']|'')*)'|([0-9]+)|M..VALUE|NULL$$, 'g') word) "    \
    "      ORDER BY p.oid DESC) "                                                                  \
    "    FROM part p, LATERAL (SELECT pg_get_expr(relpartbound, 0) AS bound FROM pg_class "        \
    "      WHERE oid = (SELECT relid FROM pg_partition_ancestors(p.oid) WITH ORDINALITY "          \
    "        ORDER BY ordinality DESC OFFSET 1 LIMIT 1)) top "                                     \
    "    WHERE root = t.oid HAVING sum(octet_length(bound) + 40) < 600000)) "                      \
    "FROM pg_partitioned_table JOIN col ON attrelid = partrelid AND attnum = partattrs[0] "        \
    "WHERE partrelid = t.oid AND partnatts = 1 AND partstrat <> 'h' AND partclass[0] < 16384 "     \
    "  AND id NOT IN (TABLE as_null) AND NOT EXISTS (SELECT FROM pg_collation "                    \
    "    WHERE oid IN (partcollation[0], attcollation) AND NOT collisdeterministic)) "

static const char DEFINITION[] =
    "json_strip_nulls(json_build_object('name', name, 'sql_name', sql_name, "
    "  'file', t.relfilenode::int8, 'last_number', t.relnatts, "
    "  'altered_by', (SELECT xmin::text::int8 FROM pg_class WHERE oid = t.oid), "
    "  'signature', md5(concat_ws('/', pub.xmin, membership, "
    "    coalesce((SELECT min(oid) FROM pg_constraint "
    "      WHERE conrelid = t.oid AND conindid = k.indexrelid), k.indexrelid), "
    "    (SELECT string_agg(e.xmin || enumlabel::text, ',' ORDER BY e.oid) "
    "      FROM used JOIN pg_enum e ON enumtypid = type WHERE root = t.oid), "
    "    (SELECT string_agg(a.xmin::text, ',' ORDER BY type, attnum) FROM used "
    "      JOIN pg_type y ON y.oid = type JOIN pg_attribute a ON attrelid = typrelid "
    "      WHERE root = t.oid))), "
    "  'partitions', (SELECT string_agg(format('(%s %s %s)', oid, relfilenode, attached_by), '' "
    "    ORDER BY oid) FROM part WHERE root = t.oid), "
    "  'partitioning', " SQL_PARTITIONING ", "
    "  'dropped', (SELECT coalesce(json_object_agg(attnum, xmin::text::int8 ORDER BY attnum), "
    "'{}') "
    "    FROM pg_attribute WHERE attrelid = t.oid AND attisdropped), "
    "  'columns', (SELECT json_agg(json_build_object('name', attname, 'number', attnum, "
    "      'altered_by', altered_by::text::int8, 'type', atttypid::int8, "
    "      'key', array_position(key, attnum), 'labels', labels, 'labeled_by', labeled_by, "
    "      'modifier', nullif(coalesce(modifier, atttypmod), -1), "
    "      'base', CASE WHEN as_type IS DISTINCT FROM 'STRING' "
    "        THEN coalesce(base, atttypid)::int8 END, "
    "      'as_type', nullif(as_type, 'STRING'), 'element', " SQL_ELEMENT ", "
    "      'invalid_as_null', CASE WHEN id IN (TABLE invalid_as_null) THEN 1 END, "
    "      'nulled', CASE WHEN id IN (TABLE as_null) THEN 1 END, "
    "      'initial', CASE WHEN id IN (TABLE as_null) THEN NULL "
    "        WHEN t.relkind = 'r' THEN array_to_string(attmissingval, '') ELSE "
    "        (SELECT max(array_to_string(p.attmissingval, '')) FROM part JOIN col p "
    "          ON p.attrelid = part.oid AND p.attname = a.attname WHERE root = t.oid) END "
    "    ) ORDER BY attnum) FROM col a LEFT JOIN enum ON enumtypid = atttypid "
    "    LEFT JOIN chosen USING (id) "
    "    LEFT JOIN domain ON type = atttypid AND base NOT IN (SELECT type FROM domain) "
    "    WHERE attrelid = t.oid AND is_sent))) ";

/* LISTED_BYTES and LISTED_IS_PUBLISHED. */
static const char STATE[] =
    "8192 * (greatest(t.relpages, 0) + "
    "  (SELECT coalesce(sum(greatest(relpages, 0)), 0) FROM part WHERE root = t.oid)), "
    "membership IS NOT NULL ";

/* Precedes the obstacle of a table that the identity watch may not unpublish. */
static const char REFUSED_UPDATES[] =
    "CASE WHEN NOT is_own AND membership IS NOT NULL AND t.oid = ANY (" SQL_UNIDENTIFIED ") "
    "  THEN concat('its updates and deletes fail in PostgreSQL; ', CASE WHEN member.oid IS NOT "
    "NULL "
    "    THEN format('to allow them, run ALTER PUBLICATION %I DROP TABLE ONLY %s; ', "
    "      pubname, sql_name) END) ELSE '' END ";

/* Publishing a table that has an obstacle would expose values that were left out, make the
 * application's updates fail, or omit changes. */
static const char OBSTACLE[] =
    "CASE WHEN t.oid IN (SELECT root FROM excluded) AND NOT full_names && " SQL_ENTRIES
    "  THEN format('it has the rows of a table that %s excluded; add -%s to --tables to keep it "
    "out, or %2$s to copy it', (SELECT min(entry) FROM excluded WHERE root = t.oid), name) "
    "WHEN lacked_columns IS NOT NULL THEN format('it replaces a table with a column that was "
    "left out, and may have the values under another name; name any such column in --as-null, and "
    "to copy all others, add --once --as-is %s', "
    "  lacked_flag) "
    "WHEN row_columns IS NOT NULL THEN format('it has whole rows of a table with a column that was "
    "left out; to copy those values too, use --once --as-is %s; to store NULL instead of the rows, "
    "add --as-null %1$s', row_flag) "
    "WHEN t.relpersistence = 'u' "
    "  THEN format('it is unlogged; when the application can wait for a rewrite of the table, run "
    "ALTER TABLE %s SET LOGGED', sql_name) "
    "WHEN NOT EXISTS (SELECT FROM col WHERE attrelid = t.oid AND is_sent) "
    "  THEN 'it has no columns' "
    "WHEN (SELECT count(*) FROM col WHERE attrelid = t.oid AND is_sent) > 1024 "
    "  THEN 'it has over 1024 columns; move some to another table, and change the application to "
    "match' "
    "WHEN bad_name IS NOT NULL THEN format('the name of a column is reserved, has a control "
    "character or differs from another only in case; renaming it breaks the queries that use it, "
    "so change those too; run ALTER TABLE %s RENAME %I TO ...', "
    "  sql_name, bad_name) "
    "WHEN naming_columns IS NOT NULL THEN format('PostgreSQL sends no change of a reg* or aclitem "
    "value when its object is renamed; change the type to text or oid if the application allows "
    "it, or to store only NULL in columns outside the key, add --as-null %s', "
    "  naming_flag) "
    "WHEN (t.relreplident = 'n' OR key IS NULL AND t.relreplident <> 'f') AND spare.oid IS NOT "
    "NULL "
    "  THEN format('it has no replica identity; run ALTER TABLE %s REPLICA IDENTITY USING INDEX "
    "%I', "
    "    sql_name, spare.relname) "
    "WHEN t.relreplident = 'n' OR key IS NULL AND t.relreplident <> 'f' "
    "  THEN format('it has no replica identity; give it a primary key that is not deferrable and "
    "REPLICA IDENTITY DEFAULT, or if it stays below 100,000 rows and 32 MiB or gets only inserts, "
    "run ALTER TABLE %s REPLICA IDENTITY FULL', sql_name) "
    "WHEN EXISTS (SELECT FROM col WHERE attrelid = t.oid AND NOT is_sent "
    "    AND (attnum = ANY (key) OR current_setting('server_version_num')::int >= 180000 AND "
    "      (t.relreplident = 'f' OR t.oid IN (SELECT root FROM part WHERE relreplident = 'f')))) "
    "  THEN 'its replica identity has a generated column; choose another with ALTER TABLE, unless "
    "other subscribers need this one' "
    "ELSE (SELECT format('its partition %s is foreign, unlogged or lacks the replica identity of "
    "the table; change that with ALTER TABLE, which blocks its queries meanwhile', "
    "p.oid::regclass) FROM part p "
    "  WHERE root = t.oid AND relkind <> 'p' AND (relkind = 'f' OR relpersistence = 'u' OR "
    "    relreplident <> 'f' AND NOT EXISTS (SELECT FROM pg_index i WHERE indrelid = p.oid "
    "      AND pg_partition_root(i.indexrelid) = k.indexrelid "
    "      AND (i.indisreplident OR relreplident = 'd' AND i.indisprimary))) LIMIT 1) END ";

#define SQL_CREATE_PUBLICATION \
    "format('CREATE PUBLICATION %I WITH (%s);', pubname, wanted_options) "

/* LISTED_COMMANDS. No command takes a privilege from any role, or lets the mirror's role write.
 *
 * Only a table's owner and the members of that role can publish it, so the administrator publishes the
 * other tables. Each has its own statement, which holds no lock while it waits for another. */
static const char TABLE_COMMANDS[] =
    "concat_ws(chr(10), "
    "  CASE WHEN membership IS NULL AND NOT (is_own AND pg_has_role(t.relowner, 'USAGE')) "
    "    THEN concat(CASE WHEN pub.oid IS NULL AND is_own THEN " SQL_CREATE_PUBLICATION
    "      || format(' COMMENT ON PUBLICATION %I IS %L; ALTER PUBLICATION %1$I OWNER TO %3$I;', "
    "        pubname, '" OWN_COMMENT "0', user) || chr(10) END, "
    "      format('ALTER PUBLICATION %I ADD TABLE ONLY %s;', pubname, sql_name)) END, "
    "  CASE WHEN t.relkind = 'p' AND NOT pubviaroot AND NOT is_own "
    "    THEN format('ALTER PUBLICATION %I SET (publish_via_partition_root); -- also affects its "
    "other subscribers, and all tables are copied again', pubname) END, "
    "  CASE WHEN NOT has_schema_privilege(t.relnamespace, 'USAGE') "
    "    THEN format('GRANT USAGE ON SCHEMA %s TO %I;', t.relnamespace::regnamespace, user) END, "
    "  CASE WHEN NOT has_table_privilege(t.oid, 'SELECT') "
    "    THEN format('GRANT SELECT ON %s TO %I;', sql_name, user) END, "
    "  CASE WHEN row_security_active(t.oid) "
    "    THEN format('ALTER ROLE %I BYPASSRLS; -- ends all row security for %1$I; if an "
    "application uses that role, give the mirror its own instead', user) END, "
    "  CASE WHEN prqual IS NOT NULL OR prattrs IS NOT NULL THEN format( "
    "    'ALTER PUBLICATION %I DROP TABLE ONLY %s; ALTER PUBLICATION %1$I ADD TABLE ONLY %2$s; "
    "-- removes its row filter or column list, for all subscribers; the mirror then copies all "
    "its rows, and all columns that --as-null does not name', pubname, sql_name) END) ";

/* LISTED_NOTE and LISTED_NULLED_KEY. */
static const char OMISSIONS[] =
    "concat_ws('; ', (SELECT 'it lacks the generated columns that PostgreSQL does not send: ' || "
    "    string_agg(attname, ', ' ORDER BY attnum) FROM col "
    "    WHERE attrelid = t.oid AND NOT is_sent AND id NOT IN (TABLE as_null)), "
    "  (SELECT 'it lacks the rows of the tables that inherit from it: ' || "
    "    string_agg(oid::regclass::text, ', ' ORDER BY oid) "
    "    FROM pg_inherits JOIN pg_class ON oid = inhrelid "
    "    WHERE inhparent = t.oid AND NOT relispartition AND relpersistence <> 't')), "
    "(SELECT min(attname::text) FROM col "
    "  WHERE attrelid = t.oid AND attnum = ANY (key) AND id IN (TABLE as_null)) ";

/* `membership` is NULL unless the table is published, and changes if the table may have left the
 * publication for a while. One that is not published by name leaves while it is unlogged, which gives
 * it a new file, or while it is in another schema, which rewrites its row in pg_depend. */
#define SQL_JOIN_MEMBERSHIP                                                                      \
    "LEFT JOIN pg_publication_rel member ON prpubid = pub.oid AND prrelid = t.oid "              \
    "CROSS JOIN LATERAL (SELECT CASE WHEN member.oid IS NOT NULL THEN member.oid::text "         \
    "  WHEN t.relpersistence = 'u' THEN NULL WHEN puballtables THEN t.relfilenode::text "        \
    "  ELSE (SELECT concat_ws(' ', s.oid, t.relfilenode, (SELECT min(d.xmin::text) "             \
    "      FROM pg_depend d WHERE classid = 'pg_class'::regclass AND objid = t.oid "             \
    "        AND refclassid = 'pg_namespace'::regclass)) "                                       \
    "    FROM pg_publication_namespace s WHERE pnpubid = pub.oid AND pnnspid = t.relnamespace) " \
    "  END AS membership) published "

/* `k` is the index of the key. `spare` is the best index that could be the replica identity. It is the
 * key of a table whose identity is FULL, except in a mirror that release 0.3 began, where that would
 * need a copy. From version 18, a column can have NULL despite a constraint that is not validated. */
static const char FROM_TABLES[] =
    "FROM t CROSS JOIN pub " SQL_JOIN_MEMBERSHIP
    "  LEFT JOIN LATERAL (SELECT oid, relname FROM pg_index JOIN pg_class ON oid = indexrelid "
    "    WHERE indrelid = t.oid AND indisunique AND indisvalid AND indimmediate "
    "      AND indpred IS NULL AND (indisprimary OR (indkey::int2[])[0:indnkeyatts - 1] <@ "
    "        ARRAY(SELECT attnum FROM col WHERE attrelid = t.oid AND attnotnull AND is_sent "
    "            AND id NOT IN (TABLE as_null) "
    "          EXCEPT SELECT conkey[1] FROM pg_constraint "
    "            WHERE conrelid = t.oid AND contype = 'n' AND NOT convalidated)) "
    "    ORDER BY NOT indisprimary, oid LIMIT 1) spare ON true "
    "  LEFT JOIN pg_index k ON indrelid = t.oid AND indisvalid AND indimmediate "
    "    AND CASE t.relreplident WHEN 'i' THEN indisreplident "
    "      WHEN 'f' THEN indisprimary OR indexrelid = spare.oid "
    "        AND current_setting('tidegate.types') <> '' "
    "      ELSE indisprimary END, "
    "  LATERAL (SELECT (k.indkey::int2[])[0:k.indnkeyatts - 1] AS key) keys, "
    "  LATERAL (SELECT (SELECT max(attname::text) FROM col WHERE attrelid = t.oid AND is_sent "
    "    GROUP BY lower(attname) HAVING count(*) > 1 OR lower(attname) ~ "
    "'^__doris_|[\\x01-\\x1f\\x7f]' "
    "    ORDER BY 1 LIMIT 1) AS bad_name) names, "
    "  LATERAL (SELECT string_agg(DISTINCT name || '.' || column_names[1], ',') AS lacked_columns "
    "    FROM suspect WHERE id = t.oid::int8 << 16) lacked, "
    "  LATERAL (SELECT string_agg(DISTINCT name || '.' || attname, ',') AS row_columns "
    "    FROM suspect JOIN col USING (id) "
    "    WHERE attrelid = t.oid AND id NOT IN (TABLE as_null)) holding, "
    "  LATERAL (SELECT string_agg(name || '.' || attname, ',' ORDER BY attnum) AS naming_columns "
    "    FROM col WHERE attrelid = t.oid AND atttypid IN (TABLE naming) "
    "      AND id NOT IN (TABLE as_null)) n, "
    "  regexp_replace(lacked_columns, " SQL_SHELL_ESCAPE ") lacked_flag, "
    "  regexp_replace(row_columns, " SQL_SHELL_ESCAPE ") row_flag, "
    "  regexp_replace(naming_columns, " SQL_SHELL_ESCAPE ") naming_flag "
    "ORDER BY t.oid ";

const char source_catalog_hash[] =
    "(WITH c AS (SELECT oid, xmin FROM pg_class "
    "  WHERE oid >= 16384 AND relkind IN ('r', 'p', 'f', 'c') AND relpersistence <> 't') "
    "SELECT sum(hashtextextended(xmin::text, oid::int8)) FROM (TABLE c "
    "  UNION ALL SELECT oid, a.xmin FROM c JOIN pg_attribute a ON attrelid = oid "
    "    WHERE attnum > 0 AND attrelid >= 16384 "
    "  UNION ALL SELECT indexrelid, i.xmin FROM c JOIN pg_index i ON indrelid = oid "
    "  UNION ALL SELECT inhrelid, xmin FROM pg_inherits "
    "  UNION ALL SELECT oid, xmin FROM pg_namespace "
    "  UNION ALL SELECT roleid, xmin FROM pg_auth_members "
    "  UNION ALL SELECT oid, concat(1, rolsuper::int, rolinherit::int, rolbypassrls::int)::xid "
    "    FROM pg_roles WHERE pg_has_role(oid, 'MEMBER') "
    "  UNION ALL SELECT oid, xmin FROM pg_enum "
    "  UNION ALL SELECT oid, xmin FROM pg_publication "
    "  UNION ALL SELECT oid, xmin FROM pg_publication_namespace "
    "  UNION ALL SELECT oid, xmin FROM pg_publication_rel) entries) ";

/* A copy needs a second, temporary slot. Amazon RDS grants replication through a role. As a synchronous
 * standby, the mirror would delay commits, and acknowledge those that no real standby has. */
static const char SERVER_COMMANDS[] =
    "SELECT concat_ws(chr(10), "
    "  CASE WHEN current_setting('wal_level') <> 'logical' "
    "    THEN 'ALTER SYSTEM SET wal_level = logical; -- then restart' END, "
    "  CASE WHEN strpos(current_setting('synchronous_standby_names'), '*') > 0 "
    "    THEN 'ALTER SYSTEM SET synchronous_standby_names = ...; "
    "-- name the standbys, since * includes the mirror; commits hang if a name is wrong, and a "
    "failover can lose them if there is none; then reload' END, "
    "  (SELECT string_agg(format('ALTER SYSTEM SET %s = %s; -- then restart', name, need), "
    "chr(10)) "
    "    FROM (SELECT 'max_wal_senders', 2 UNION ALL "
    "      SELECT 'max_replication_slots', count(*) + 2 FROM pg_replication_slots "
    "      WHERE slot_name <> current_setting('tidegate.slot') AND NOT temporary) n (name, need) "
    "    WHERE current_setting(name)::int < need), "
    "  CASE WHEN NOT EXISTS (SELECT FROM pg_roles WHERE rolname = user AND "
    "      (rolsuper OR rolreplication) OR rolname = 'rds_replication' AND pg_has_role(oid, "
    "'USAGE')) "
    "    THEN format('ALTER ROLE %I REPLICATION;', user) END, "
    "  (SELECT format('GRANT EXECUTE ON FUNCTION %s TO %I;', oid::regprocedure, user) FROM pg_proc "
    "    WHERE proname = 'pg_logical_emit_message' AND proargtypes[2] = 'text'::regtype "
    "      AND oid < 16384 AND NOT has_function_privilege(oid, 'EXECUTE')), "
    "  CASE WHEN is_own THEN NULL WHEN pub.oid IS NULL THEN " SQL_CREATE_PUBLICATION
    "    WHEN NOT has_all_operations THEN format('ALTER PUBLICATION %I SET (publish = %L); -- also "
    "affects its other subscribers, and updates fail in its tables without a replica identity', "
    "      pubname, 'insert, update, delete, truncate') END) "
    "FROM (" SQL_PUBLICATION ") pub";

bool source_gave_way(const struct source *source)
{
    return source->session != NULL && session_waiter(source->session) != 0;
}

/* Describes the last error. Needs the session's lock, as take_result() does. */
static int fail(struct source *source)
{
    const char *state = PQresultErrorField(source->result, PG_DIAG_SQLSTATE);
    const char *text = state != NULL ? PQresultErrorField(source->result, PG_DIAG_MESSAGE_PRIMARY)
                                     : PQerrorMessage(source->conn);
    /* Classes 53 to 58 are about resources, locks and shutdowns. */
    const bool may_pass =
        state == NULL || state[0] == '5' || PQstatus(source->conn) != CONNECTION_OK;

    if (source_gave_way(source))
        return tg_fail(source->msg, TG_UNREACHABLE,
                       "gave way to a waiting statement of PostgreSQL's process %d",
                       session_waiter(source->session));
    if (text == NULL || text[0] == '\0')
        text = "the server ended the stream";
    if (state != NULL && (strcmp(state, "22021") == 0 || strcmp(state, "22P05") == 0))
        return tg_fail(source->msg, TG_DATA_QUALITY, "%s; change that text in PostgreSQL", text);
    return tg_fail(source->msg, may_pass ? TG_UNREACHABLE : TG_REFUSED, "PostgreSQL: %.*s",
                   (int)strcspn(text, "\n"), text);
}

static int take_result(struct source *source, PGresult *result)
{
    const ExecStatusType status = PQresultStatus(result);

    PQclear(source->result);
    source->result = result;
    session_set_status(source->session, status);
    return status == PGRES_FATAL_ERROR || status == PGRES_BAD_RESPONSE ? fail(source) : 0;
}

int source_query(struct source *source, const char *format, ...)
{
    va_list args;
    char *text;

    va_start(args, format);
    TG_CHECK_MEMORY(vasprintf(&text, format, args) >= 0);
    va_end(args);
    session_lock(source->session);
    const int err = take_result(source, PQexec(source->conn, text));
    session_unlock(source->session);
    free(text);
    return err;
}

int source_command(struct source *source, const char *text)
{
    PGresult *kept = source->result;

    source->result = NULL;
    const int err = source_query(source, "%s", text);
    PQclear(source->result);
    source->result = kept;
    return err;
}

/* libpq does not know the status while a keepalive is in progress, which the empty query ends. */
bool source_in_transaction(struct source *source)
{
    session_lock(source->session);
    PQclear(PQexec(source->conn, ""));
    const bool in_transaction = PQtransactionStatus(source->conn) == PQTRANS_INTRANS;
    session_unlock(source->session);
    return in_transaction;
}

/* For a client with the encoding SQL_ASCII, the server converts nothing. */
int source_begin_raw(struct source *source)
{
    return source_command(source, "SET client_encoding = SQL_ASCII");
}

/* The rollback of a failed transaction undoes source_begin_raw() too. */
int source_end_raw(struct source *source, int err)
{
    const struct tg_errmsg cause = *source->msg;
    const int failure = source_command(source, "SET client_encoding = UTF8");

    if (err != 0)
        *source->msg = cause;
    return err != 0 ? err : failure;
}

int source_start_query(struct source *source, const char *text)
{
    session_lock(source->session);
    const int err = PQsendQuery(source->conn, text) ? 0 : fail(source);
    session_unlock(source->session);
    return err;
}

bool source_is_busy(struct source *source)
{
    session_lock(source->session);
    const bool is_busy = PQconsumeInput(source->conn) && PQisBusy(source->conn);
    session_unlock(source->session);
    return is_busy;
}

/* Doubling the quote suffices, since SESSION chooses UTF-8 and standard strings. */
static void append_quoted(struct buf *out, const char *text, uint8_t quote)
{
    buf_append_u8(out, quote);
    for (const uint8_t *at = (const uint8_t *)text; *at != '\0'; at++) {
        if (*at == quote)
            buf_append_u8(out, quote);
        buf_append_u8(out, *at);
    }
    buf_append_u8(out, quote);
    TG_CHECK_MEMORY(buf_cstr(out) != NULL);
}

void source_append_name(struct buf *out, const char *name)
{
    append_quoted(out, name, '"');
}

void source_append_literal(struct buf *out, const char *text)
{
    append_quoted(out, text, '\'');
}

/* Lists and configures the session. Each timeout covers one way in which the server waits for us;
 * tcp_user_timeout is for a result that nobody reads. A Unix socket has no equivalent, so such a
 * session takes a lock by which the watchdog of session_watch.c finds it. */
static int start_session(struct source *source)
{
    source->session = session_open(source->conn);
    const int err = source_query(
        source,
        "%s; SELECT set_config(name, '%u', false) FROM unnest(ARRAY['idle_session_timeout', "
        "  'idle_in_transaction_session_timeout', 'wal_sender_timeout', 'tcp_user_timeout']) name; "
        "SELECT pg_advisory_lock_shared(" SQL_SOCKET_LOCK ", %d) WHERE inet_client_addr() IS NULL; "
        "SET LOCAL ROLE NONE; "
        "SELECT " SQL_SESSION_ID ", inet_client_addr() IS NULL "
        "FROM pg_stat_get_activity(pg_backend_pid())",
        SESSION, session_timeout_ms(), session_socket_key());

    session_set_id(source->session, source_text(source, 0));
    source->is_unix_socket = source_bool(source, 1);
    return err;
}

int source_open(struct source *source, const char *url, bool replicates,
                char *const settings[SETTING_COUNT], struct tg_errmsg *msg)
{
    /* The URL overrides the entries before it. */
    const char *const names[] = {"fallback_application_name",
                                 "connect_timeout",
                                 "keepalives_idle",
                                 "keepalives_interval",
                                 "tcp_user_timeout",
                                 "target_session_attrs",
                                 "dbname",
                                 "replication",
                                 NULL};
    const char *const values[] = {"tidegate-mirror",
                                  "10",
                                  "30",
                                  "10",
                                  "60000",
                                  "primary",
                                  url,
                                  replicates ? "database" : "false",
                                  NULL};

    *source = (struct source){.conn = PQconnectdbParams(names, values, true), .msg = msg};
    if (PQstatus(source->conn) != CONNECTION_OK)
        return fail(source);
    const char *encoding = PQparameterStatus(source->conn, "server_encoding");
    source->encoding = pg_char_to_encoding(encoding != NULL ? encoding : "");
    const char *standby = PQparameterStatus(source->conn, "in_hot_standby");
    if (PQserverVersion(source->conn) < 150000)
        return tg_fail(msg, TG_INVALID, "the source must be PostgreSQL 15 or later");
    if (standby != NULL && strcmp(standby, "on") == 0) /* a failover may yet promote it */
        return tg_fail(
            msg, TG_UNREACHABLE,
            "the source is a standby; name the primary in the URL, and omit target_session_attrs");
    int err = start_session(source);
    for (int i = 0; err == 0 && i < SETTING_COUNT; i++)
        if (settings[i] != NULL)
            err = source_set(source, source_setting_names[i], settings[i]);
    return err;
}

int source_set(struct source *source, const char *name, const char *value)
{
    struct buf literal = BUF_INIT;

    source_append_literal(&literal, value);
    const int err = source_query(source, "SET tidegate.%s = %s", name, literal.data);
    buf_close(&literal);
    return err;
}

void source_close(struct source *source)
{
    session_close(source->session);
    PQfreemem(source->data);
    PQclear(source->result);
    PQfinish(source->conn);
    buf_close(&source->characters);
    *source = (struct source){0};
}

const char *source_text(const struct source *source, int column)
{
    return PQntuples(source->result) > 0 ? PQgetvalue(source->result, 0, column) : "";
}

bool source_bool(const struct source *source, int column)
{
    return source_text(source, column)[0] == 't';
}

uint32_t source_uint32(const PGresult *result, int row, int column)
{
    return (uint32_t)strtoul(PQgetvalue(result, row, column), NULL, 10);
}

uint64_t source_parse_lsn(const char *text)
{
    unsigned high, low;

    return sscanf(text, LSN_FORMAT, &high, &low) == 2 ? (uint64_t)high << 32 | low : 0;
}

/* Taking a transaction id causes a commit record, with which the server flushes the WAL. */
int source_current_lsn(struct source *source, uint64_t *lsn)
{
    const int err =
        source_query(source, "SELECT pg_current_wal_insert_lsn(), pg_current_xact_id()");

    *lsn = source_parse_lsn(source_text(source, 0));
    return err;
}

int source_read_tables(struct source *source, uint32_t oid)
{
    return source_query(
        source,
        "WITH RECURSIVE t AS (%s AND (%u = 0 OR c.oid = '%u')), pub AS (" SQL_PUBLICATION "), %s "
        "SELECT t.oid, name, sql_name, %s, %s, %s || %s, %s, %s %s",
        SELECTED, oid, oid, PARTS, DEFINITION, STATE, REFUSED_UPDATES, OBSTACLE, TABLE_COMMANDS,
        OMISSIONS, FROM_TABLES);
}

/* The length of the first line. A newline within a quoted name ends no line: without its beginning,
 * the rest of that name would be SQL for a superuser to run. */
static int line_length(const char *lines)
{
    int len = 0;

    for (bool is_quoted = false; lines[len] != '\0' && (is_quoted || lines[len] != '\n'); len++)
        is_quoted ^= lines[len] == '"';
    return len;
}

/* Prints the lines that are not yet in `printed`, and adds them there, each between two newlines. */
static void print_commands(const char *lines, struct buf *printed)
{
    for (const char *at = lines; *at != '\0'; at += *at == '\n') {
        const int len = line_length(at);
        const size_t start = printed->len;

        buf_printf(printed, "\n%.*s\n", len, at);
        TG_CHECK_MEMORY(printed->err == 0);
        if (memmem(printed->data, start, printed->data + start, printed->len - start) == NULL)
            fprintf(stderr, "%.*s\n", len, at);
        else
            printed->len = start;
        at += len;
    }
}

int source_alter_publication(struct source *source, const char *name, const char *action,
                             unsigned wait_ms)
{
    PGresult *tables = source->result;
    int err = 0;

    source->result = NULL;
    for (int i = 0; i < PQntuples(tables); i++) {
        const int failed = source_query(
            source, "SET LOCAL lock_timeout = %u; ALTER PUBLICATION \"%s\" %s TABLE ONLY %s",
            wait_ms, name, action, PQgetvalue(tables, i, 0));
        const char *code = PQresultErrorField(source->result, PG_DIAG_SQLSTATE);
        const bool was_dropped = action[0] == 'D' && code != NULL && strcmp(code, "42704") == 0;
        const bool is_locked = code != NULL && strcmp(code, "55P03") == 0;

        if (is_locked)
            err = err != 0 ? err : TG_BUSY;
        else if (failed != 0 && !was_dropped)
            err = failed;
    }
    PQclear(tables);
    return err;
}

int source_check_table(const PGresult *list, int row, struct tg_errmsg *msg)
{
    const char *name = PQgetvalue(list, row, LISTED_NAME);

    if (!PQgetisnull(list, row, LISTED_NULLED_KEY))
        return tg_fail(
            msg, TG_INVALID,
            "column %s.%s is in its table's key, which cannot be NULL; leave the table out with "
            "--tables, which drops it in Tidegate, or to copy the column's values, remove it from "
            "--as-null and, if it was left out before, name it in --once --as-is",
            name, PQgetvalue(list, row, LISTED_NULLED_KEY));
    if (PQgetlength(list, row, LISTED_DEFINITION) > STRING_BYTES_MAX)
        return tg_fail(msg, TG_INVALID,
                       "the definition of table %s exceeds 1 MiB with its partitions, enum labels "
                       "and defaults of added columns; reduce those (VACUUM FULL does so for "
                       "defaults, but blocks all queries of the table), or leave it out with "
                       "--tables, which drops it in Tidegate",
                       name);
    return 0;
}

void source_print_commands(const PGresult *list)
{
    struct buf printed = BUF_INIT;

    for (int i = 0; i < PQntuples(list); i++)
        if (PQgetisnull(list, i, LISTED_OBSTACLE))
            print_commands(PQgetvalue(list, i, LISTED_COMMANDS), &printed);
    buf_close(&printed);
}

int source_check_server(struct source *source, bool *server_lacks)
{
    const int err = source_query(source, "%s", SERVER_COMMANDS);

    *server_lacks = source_text(source, 0)[0] != '\0';
    if (*server_lacks)
        fprintf(stderr, "%s\n", source_text(source, 0));
    return err;
}

int source_check_tables(struct source *source, bool server_lacks, bool is_first)
{
    const PGresult *list = source->result;
    unsigned permitted = 0, denied = 0;

    for (int i = 0; i < PQntuples(list); i++) {
        if (!PQgetisnull(list, i, LISTED_OBSTACLE))
            continue;
        if (is_first && !PQgetisnull(list, i, LISTED_NULLED_KEY))
            return source_check_table(list, i, source->msg);
        if (PQgetlength(list, i, LISTED_COMMANDS) > 0)
            denied++;
        else
            permitted++;
    }
    if (!server_lacks && (permitted > 0 || denied == 0))
        return 0;
    source_print_commands(list);
    return tg_fail(source->msg, TG_INVALID,
                   "PostgreSQL lacks settings or privileges; run the commands above as a "
                   "superuser in database %s",
                   PQdb(source->conn));
}

/* ---- COPY ---- */

int source_copy_start(struct source *source, const struct definition *d, const char *clauses)
{
    struct buf list = BUF_INIT;

    for (const struct source_column *c = d->columns; c < d->columns + d->count; c++) {
        const bool is_binary = c->type.kind == TYPE_VARBINARY;

        buf_append_str(&list, is_binary ? ",'0x' || encode(" : ",");
        if (c->is_nulled)
            buf_append_str(&list, "NULL");
        else
            source_append_name(&list, c->name);
        buf_append_str(&list, is_binary ? ", 'hex')" : "");
    }
    TG_CHECK_MEMORY(buf_cstr(&list) != NULL);
    const int err = source_query(source, "COPY (SELECT %s FROM %s %s %s) TO STDOUT", list.data + 1,
                                 d->is_partitioned ? "" : "ONLY", d->sql_name, clauses);
    buf_close(&list);
    return err;
}

/* `scratch` has room, so earlier values stay in place. */
static struct pg_value decode_field(struct slice field, struct buf *scratch)
{
    static const char letters[] = "bfnrtv", bytes[] = "\b\f\n\r\t\v";
    const size_t start = scratch->len;

    if (slice_equal_str(field, "\\N"))
        return (struct pg_value){.kind = PG_NULL};
    for (size_t i = 0; i < field.len; i++) {
        const char *letter = field.data[i] == '\\' ? strchr(letters, field.data[++i]) : NULL;

        scratch->data[scratch->len++] =
            letter != NULL ? (uint8_t)bytes[letter - letters] : field.data[i];
    }
    return (struct pg_value){PG_TEXT, slice_of(scratch->data + start, scratch->len - start)};
}

static int next_data(struct source *source, bool is_async, struct slice *data)
{
    PQfreemem(source->data);
    source->data = NULL;
    session_lock(source->session);
    const int len = PQgetCopyData(source->conn, &source->data, is_async);
    int err = len >= 0 ? 0 : take_result(source, PQgetResult(source->conn));
    if (len < -1 || (len == -1 && is_async)) /* a stream has no regular end */
        err = fail(source);
    session_unlock(source->session);
    *data = slice_of(source->data, len > 0 ? (size_t)len : 0);
    return err;
}

int source_copy_next(struct source *source, struct slice *line, struct pg_tuple *row,
                     struct buf *scratch)
{
    const int err = next_data(source, false, line);

    buf_clear(scratch);
    TG_CHECK_MEMORY(buf_reserve(scratch, line->len) == 0);
    row->count = 0;
    for (size_t at = 0; at < line->len && row->count < PG_COLUMNS_MAX;) {
        const uint8_t *start = line->data + at, *tab = memchr(start, '\t', line->len - at);
        const struct slice field =
            slice_of(start, tab != NULL ? (size_t)(tab - start) : line->len - 1 - at);

        row->values[row->count++] = memchr(start, '\\', field.len) != NULL
                                        ? decode_field(field, scratch)
                                        : (struct pg_value){PG_TEXT, field};
        at += field.len + 1;
    }
    return err;
}

/* ---- The stream ---- */

/* While a large batch is applied, nobody reads the stream. Its keepalives satisfy wal_sender_timeout,
 * but not tcp_user_timeout. For a client with the encoding SQL_ASCII, the server converts nothing. */
int source_start_stream(struct source *source, uint64_t from, bool with_messages)
{
    struct buf publication = BUF_INIT;
    int err = source_query(source, "SET tcp_user_timeout = 0; SET client_encoding = SQL_ASCII; "
                                   "SELECT current_setting('tidegate.slot'), quote_ident(pubname) "
                                   "FROM (" SQL_PUBLICATION ") pub");

    source_append_literal(&publication, source_text(source, 1));
    if (err == 0)
        err = source_query(source,
                           "START_REPLICATION SLOT \"%s\" LOGICAL " LSN_FORMAT
                           " (proto_version '1', publication_names %s, messages '%s')",
                           source_text(source, 0), LSN_PARTS(from), publication.data,
                           with_messages ? "true" : "false");
    buf_close(&publication);
    return err;
}

int source_receive(struct source *source, struct slice *message)
{
    int err = next_data(source, true, message);

    if (err != 0 || message->len > 0)
        return err;
    session_lock(source->session);
    struct pollfd socket = {.fd = PQsocket(source->conn), .events = POLLIN};
    session_unlock(source->session);
    /* The server sends each message by itself. Waking up for each would slow down both sides. */
    if (poll(&socket, 1, 0) == 0) {
        usleep(2000);
        poll(&socket, 1, 20);
    }
    session_lock(source->session);
    err = PQconsumeInput(source->conn) ? 0 : fail(source);
    session_unlock(source->session);
    return err;
}

int source_confirm(struct source *source, uint64_t lsn)
{
    session_lock(source->session);
    const int err = session_confirm(source->session, lsn) ? 0 : fail(source);
    session_unlock(source->session);
    return err;
}

int source_await_slot(struct source *source)
{
    for (int i = 0; i < 250; i++, usleep(20000)) {
        const int err =
            source_query(source, "SELECT slot_name, active_pid FROM pg_replication_slots WHERE "
                                 "active AND slot_name = current_setting('tidegate.slot')");

        if (err != 0 || PQntuples(source->result) == 0)
            return err;
    }
    return tg_fail(source->msg, TG_BUSY,
                   "slot %s is in use by PostgreSQL's process %s; stop the client that "
                   "pg_stat_replication shows for it, if that is a mirror",
                   source_text(source, 0), source_text(source, 1));
}
