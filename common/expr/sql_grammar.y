/* SPDX-License-Identifier: Apache-2.0 */
/* The Lemon grammar of expressions, with Doris's operator precedence. sql_parse.c feeds it tokens.
 * The tree owns every node, so the rules need no destructors. A token's value is never NULL. */
%include {
#include "common/expr/sql_parser.h"

#define CALL(name, first, second) sql_node_call(b, name, first, second)
#define NOT_IF(negated, node)     ((negated) ? CALL("not", node, NULL) : (node))
#define BOOLEAN(node)             sql_node_cast(b, node, (struct column_type){.kind = TYPE_BOOLEAN})
}

%name sql_grammar
%token_prefix TOKEN_
%token_type {struct sql_node *}
%default_type {struct sql_node *}
%extra_argument {struct sql_builder *b}
/* Enough for the printed form of any tree, which takes up to 7 entries for each level. */
%stack_size 1500
%stack_overflow { sql_lexer_fail_at(&b->lexer, TG_INVALID, "the expression is nested too deeply"); }
%syntax_error { sql_lexer_fail(&b->lexer, b->expected); }

/* Keywords that are also valid names. */
%fallback NAME END MOD LIKE REGEXP.

%left OR.
%left XOR.
%left AND.
%right NOT.
%left BITOR.
%left BITAND.
%left PLUS MINUS.
%left STAR SLASH DIV MOD PERCENT.
%left BITXOR.
%right BITNOT BANG.

input ::= expr(E). { b->tree->root = E; }

expr(R) ::= expr(A) OR expr(B).  { R = CALL("or", A, B); }
expr(R) ::= expr(A) XOR expr(B). { R = CALL("xor", A, B); }
expr(R) ::= expr(A) AND expr(B). { R = CALL("and", A, B); }
expr(R) ::= NOT expr(A).         { R = CALL("not", A, NULL); }
expr(R) ::= test(R).

%type not {bool}
not(R) ::= .    { R = false; }
not(R) ::= NOT. { R = true; }

test(R) ::= value(R).
test(R) ::= test(A) COMPARE(O) value(B). { R = CALL(O->text, A, B); }
test(R) ::= test(A) IS not(N) NULL.      { R = NOT_IF(N, CALL("isnull", A, NULL)); }
test(R) ::= test(A) IS not(N) truth(B).  { R = NOT_IF(N, CALL("<=>", BOOLEAN(A), B)); }
test(R) ::= test(A) not(N) LIKE|REGEXP(O) value(B). { R = NOT_IF(N, CALL(O->text, A, B)); }
test(R) ::= test(A) not(N) IN LP list(L) RP. {
    R = NOT_IF(N, sql_node_extend(b, CALL("in", A, NULL), L));
}
test(R) ::= test(A) not(N) BETWEEN value(L) AND value(H). {
    R = NOT_IF(N, CALL("and", CALL(">=", A, L), CALL("<=", A, H)));
}

value(R) ::= value(A) BITOR value(B).  { R = CALL("|", A, B); }
value(R) ::= value(A) BITAND value(B). { R = CALL("&", A, B); }
value(R) ::= value(A) PLUS value(B).   { R = CALL("+", A, B); }
value(R) ::= value(A) MINUS value(B).  { R = CALL("-", A, B); }
value(R) ::= value(A) STAR|SLASH|DIV|MOD|PERCENT(O) value(B). { R = CALL(O->text, A, B); }
value(R) ::= value(A) BITXOR value(B). { R = CALL("^", A, B); }
value(R) ::= MINUS value(A). [BITNOT]  { R = CALL("negative", A, NULL); }
value(R) ::= PLUS value(A). [BITNOT]   { R = A; }
value(R) ::= BITNOT value(A).          { R = CALL("~", A, NULL); }
value(R) ::= BANG value(A).            { R = CALL("not", A, NULL); }
value(R) ::= LP expr(A) RP.            { R = A; }

column(R) ::= NAME(A).               { R = A; }
column(R) ::= DATE(A).               { R = A; }
column(R) ::= column(Q) DOT NAME(A). { R = sql_node_qualify(b, Q, A); }

value(R) ::= column(R).
value(R) ::= NUMBER|STRING(A).  { R = A; }
value(R) ::= NULL.              { R = sql_node_new(b, SQL_NODE_NULL, ""); }
value(R) ::= DATE(F) STRING(A). { R = CALL(F->text, A, NULL); }
value(R) ::= truth(R).
truth(R) ::= TRUTH(A).          { R = BOOLEAN(sql_node_new(b, SQL_NODE_STRING, A->text)); }

value(R) ::= CURRENT(F).                { R = CALL(F->text, NULL, NULL); }
value(R) ::= function(F) LP RP.         { R = sql_node_nullary(b, F->text); }
value(R) ::= function(F) LP STAR RP.    { R = sql_node_aggregate(b, F->text, "*"); }
value(R) ::= function(F) LP list(L) RP. { R = sql_node_extend(b, CALL(F->text, NULL, NULL), L); }
value(R) ::= function(F) LP DISTINCT list(L) RP. {
    R = sql_node_extend(b, sql_node_aggregate(b, F->text, "DISTINCT"), L);
}
value(R) ::= CAST LP expr(A) AS TYPE(T) RP. { R = sql_node_cast(b, A, T->type); }
function(R) ::= NAME(F).    { R = F; }
function(R) ::= DATE(F).    { R = F; }
function(R) ::= CURRENT(F). { R = F; }

list(R) ::= expr(A).               { R = CALL("", A, NULL); }
list(R) ::= list(L) COMMA expr(A). { R = sql_node_add(b, L, A); }

value(R) ::= value(A) PLUS INTERVAL value(N) NAME(U). {
    R = sql_node_interval(b, "date_add", A, N, U->text);
}
value(R) ::= value(A) MINUS INTERVAL value(N) NAME(U). {
    R = sql_node_interval(b, "date_sub", A, N, U->text);
}
value(R) ::= function(F) LP list(L) COMMA INTERVAL value(N) NAME(U) RP. {
    R = sql_node_interval(b, F->text, NULL, NULL, U->text);
    R = sql_node_add(b, sql_node_extend(b, R, L), N);
}

value(R) ::= CASE whens(W) otherwise(E) END.         { R = sql_node_case(b, NULL, W, E); }
value(R) ::= CASE expr(A) whens(W) otherwise(E) END. { R = sql_node_case(b, A, W, E); }
whens(R) ::= WHEN expr(C) THEN expr(V).          { R = CALL("", C, V); }
whens(R) ::= whens(W) WHEN expr(C) THEN expr(V). { R = sql_node_add(b, sql_node_add(b, W, C), V); }
otherwise(R) ::= .             { R = sql_node_new(b, SQL_NODE_NULL, ""); }
otherwise(R) ::= ELSE expr(A). { R = A; }
