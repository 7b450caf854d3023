# SPDX-License-Identifier: Apache-2.0
"""Statements through PyMySQL, for a coordinator or a MariaDB server."""

import pymysql
import pytest

import tide


def connect(node, user="root", **options):
    """As PyMySQL does by default, this turns autocommit off."""
    host, port = tide.split_address(node.mysql)
    options.setdefault("read_timeout", tide.DEADLINE_S)
    return pymysql.connect(host=host, port=port, user=user, **options)


def query(db, statement, arguments=None, cursor=None):
    with db.cursor(cursor) as rows:
        rows.execute(statement, arguments)
        return list(rows.fetchall())


def error_of(function, *args, **kwargs):
    """The number of the error that the call must raise."""
    with pytest.raises(pymysql.Error) as caught:
        function(*args, **kwargs)
    return caught.value.args[0]


def rows_or_error(db, statement):
    try:
        return query(db, statement)
    except pymysql.Error as error:
        return error.args[0]
