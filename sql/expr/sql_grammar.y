/* SPDX-License-Identifier: Apache-2.0 */
/* The Lemon grammar of expressions, with Doris's operator precedence. sql_parse.c feeds it tokens.
 * The tree owns every node, so the rules need no destructors. A token's value is NULL only for
 * a comma or a parenthesis. */
%include {
#include "sql/expr/sql_forms.h"
#include "sql/expr/sql_parser.h"
#include "common/types/type_binary.h"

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
%left CONCAT.
%right BITNOT BANG BINARY.
%left LB ARROW.

input ::= expr(E). { b->tree->root = E; }

expr(R) ::= expr(A) OR expr(B).  { R = sql_node_chain(b, "or", A, B); }
expr(R) ::= expr(A) XOR expr(B). { R = CALL("xor", A, B); }
expr(R) ::= expr(A) AND expr(B). { R = sql_node_chain(b, "and", A, B); }
expr(R) ::= NOT expr(A).         { R = CALL("not", A, NULL); }
expr(R) ::= test(R).

%type not {bool}
not(R) ::= .    { R = false; }
not(R) ::= NOT. { R = true; }

test(R) ::= value(R).
test(R) ::= test(A) COMPARE(O) value(B). { R = sql_form_compare(b, O->text, A, B); }
test(R) ::= test(A) IS not(N) NULL.      { R = NOT_IF(N, CALL("isnull", A, NULL)); }
test(R) ::= test(A) IS not(N) truth(B).  { R = NOT_IF(N, CALL("<=>", BOOLEAN(A), B)); }
test(R) ::= test(A) not(N) LIKE|REGEXP(O) value(B). { R = NOT_IF(N, CALL(O->text, A, B)); }
test(R) ::= test(A) not(N) IN LP list(L) RP.        { R = NOT_IF(N, sql_form_in(b, A, L)); }
test(R) ::= test(A) not(N) LIKE|REGEXP(O) value(B) ESCAPE STRING(E). {
    R = NOT_IF(N, sql_node_add(b, CALL(O->text, A, B), E));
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
value(R) ::= value(A) CONCAT value(B). { R = CALL("concat", A, B); }
value(R) ::= MINUS value(A). [BITNOT]  { R = CALL("negative", A, NULL); }
value(R) ::= PLUS value(A). [BITNOT]   { R = A; }
value(R) ::= BITNOT value(A).          { R = CALL("~", A, NULL); }
value(R) ::= BANG value(A).            { R = CALL("not", A, NULL); }
value(R) ::= BINARY value(A).          { R = sql_node_cast(b, A, TYPE_BLOB); }
value(R) ::= LP expr(A) RP.            { R = A; }
value(R) ::= LP expr(A) COMMA list(L) RP. { R = sql_node_extend(b, CALL("row", A, NULL), L); }

value(R) ::= value(A) LB expr(I) RB.      { R = CALL("element_at", A, I); }
value(R) ::= value(A) ARROW(O) STRING(P). {
    R = CALL(O->len == 2 ? "json_extract" : "json_extract_string", A, P);
}
value(R) ::= LB RB.          { R = CALL("array", NULL, NULL); }
value(R) ::= LB list(L) RB.  { R = sql_node_extend(b, CALL("array", NULL, NULL), L); }
value(R) ::= LC RC.          { R = CALL("map", NULL, NULL); }
value(R) ::= LC pairs(L) RC. { R = L; }
value(R) ::= LC list(L) RC.  { R = sql_node_extend(b, CALL("struct", NULL, NULL), L); }
pairs(R) ::= expr(K) COLON expr(V).                { R = CALL("map", K, V); }
pairs(R) ::= pairs(L) COMMA expr(K) COLON expr(V). { R = sql_node_add(b, sql_node_add(b, L, K), V); }

column(R) ::= NAME(A).               { R = A; }
column(R) ::= DATE(A).               { R = A; }
column(R) ::= column(Q) DOT NAME(A). { R = sql_node_qualify(b, Q, A); }

value(R) ::= column(R).
value(R) ::= NUMBER|STRING(A).  { R = A; }
value(R) ::= NULL.              { R = sql_node_new(b, SQL_NODE_NULL, ""); }
value(R) ::= DATE(F) STRING(A). { R = CALL(F->text, A, NULL); }
value(R) ::= truth(R).
truth(R) ::= TRUTH(A).          { R = BOOLEAN(sql_node_new(b, SQL_NODE_STRING, A->text)); }

value(R) ::= CURRENT(F).                { R = sql_node_nullary(b, F->text); }
value(R) ::= function(F) LP RP.         { R = sql_node_nullary(b, F->text); }
value(R) ::= function(F) LP STAR RP.    { R = sql_node_aggregate(b, F->text, "*"); }
value(R) ::= function(F) LP list(L) order(O) separator(S) RP. {
    R = sql_form_aggregate(b, F->text, false, L, O, S);
}
value(R) ::= function(F) LP DISTINCT list(L) order(O) separator(S) RP. {
    R = sql_form_aggregate(b, F->text, true, L, O, S);
}
value(R) ::= function(F) LP expr(A) FROM expr(B) length(N) RP. {
    R = sql_form_from(b, F->text, A, B, N);
}
value(R) ::= function LP SIDE(S) FROM expr(A) RP.         { R = CALL(S->text, A, NULL); }
value(R) ::= function LP SIDE(S) expr(C) FROM expr(A) RP. { R = CALL(S->text, A, C); }
value(R) ::= function LP expr(A) USING NAME(C) RP.        { R = sql_form_using(b, A, C->text); }
value(R) ::= function LP expr(A) AS_COMMA TYPE(T) RP.     { R = sql_node_cast(b, A, T->type); }
value(R) ::= CAST LP expr(A) AS TYPE(T) RP. { R = sql_node_cast(b, A, T->type); }
value(R) ::= function(F) LP expr(A) AS TYPE(T) RP. { R = sql_form_try_cast(b, F->text, A, T->type); }
function(R) ::= NAME(F).    { R = F; }
function(R) ::= DATE(F).    { R = F; }
function(R) ::= CURRENT(F). { R = F; }

length(R) ::= .                      { R = NULL; }
length(R) ::= FOR expr(A).           { R = A; }
separator(R) ::= .                   { R = NULL; }
separator(R) ::= SEPARATOR STRING(A). { R = A; }
order(R) ::= .                       { R = NULL; }
order(R) ::= ORDER BY keys(L).       { R = L; }
keys(R) ::= expr(A) direction(D).    { R = CALL("", A, D); }
keys(R) ::= keys(L) COMMA expr(A) direction(D). { R = sql_node_add(b, sql_node_add(b, L, A), D); }
direction(R) ::= .                   { R = sql_node_new(b, SQL_NODE_COLUMN, "asc"); }
direction(R) ::= DIRECTION(D).       { R = D; }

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
