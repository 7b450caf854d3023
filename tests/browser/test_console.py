# SPDX-License-Identifier: Apache-2.0
"""The web console in headless Chromium, which is found on PATH or in $CHROMIUM.

Every test also fails on a script error, a violation of the content security policy, or a request
to another host."""

import http.server
import json
import os
import re
import shutil
import threading

import pytest
from playwright.sync_api import expect, sync_playwright

import faults
import tide

pytestmark = pytest.mark.browser
expect.set_options(timeout=tide.DEADLINE_S * 1000)

HOSTILE = '"><img src=x onerror=alert(1)><script>alert(2)</script>'
FLAGS = [
    *"--disable-gpu --disable-quic --no-first-run --disable-background-networking".split(),
    *"--disable-component-update --disable-sync --no-proxy-server".split(),
    "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]


@pytest.fixture(scope="module")
def browser():
    path = shutil.which(os.environ.get("CHROMIUM", "chromium")) or pytest.skip("needs Chromium")
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=path, args=FLAGS)


@pytest.fixture
def console(browser):
    """console(cluster, fragment) logs in and returns the page."""
    problems = []

    def on_message(message):
        if message.type == "error" and not message.text.startswith("Failed to load resource"):
            problems.append(message.text)

    def open_page(c, fragment="", user="root", password="", host="127.0.0.1"):
        origin = c.address().replace("127.0.0.1", host if "//" in host else f"http://{host}")
        context = browser.new_context(
            base_url=origin,
            ignore_https_errors=True,
            http_credentials={"username": user, "password": password},
            viewport={"width": 1280, "height": 960},
        )
        context.set_default_timeout(tide.DEADLINE_S * 1000)
        page = context.new_page()
        page.on("console", on_message)
        page.on("pageerror", lambda error: problems.append(error))
        page.on("request", lambda r: r.url.startswith(origin + "/") or problems.append(r.url))
        page.clock.install()
        page.goto(f"/ui{fragment}")
        return page

    yield open_page
    for context in browser.contexts:
        context.close()
    assert not problems


@pytest.fixture
def c(cluster):
    return create_table(cluster())


def create_table(c):
    c.sql("CREATE DATABASE d")
    c.create_table("t", "k INT NOT NULL, v STRING", key="UNIQUE")
    return c


def click(page, name, role="link"):
    page.get_by_role(role, name=name, exact=True).click()


def enter(page, name, text):
    page.get_by_label(name).fill(text)
    page.get_by_label(name).press("Enter")


def sees(page, text):
    """Also waits for the rest of the page, since leaving it would break off its responses."""
    expect(page.locator("body")).to_contain_text(text)
    expect(page.locator(".leaving, [aria-busy]")).to_have_count(0)


def refresh_until(page, what, condition=None):
    """Advances the page's clock, so that it refreshes early. Requests must not time out early."""
    page.evaluate("() => { AbortSignal.timeout = () => new AbortController().signal }")

    def refreshed():
        page.clock.fast_forward(5000)
        return condition() if condition else what in page.inner_text("body")

    tide.wait_until(what, refreshed, every=0.3)


def fits_a_phone(page):
    """Nothing is beyond the edges, not even inside a box that scrolls or clips."""
    size = page.viewport_size
    page.set_viewport_size({"width": 390, "height": 844})
    outside = """all => all.filter(e => {
        const box = e.getBoundingClientRect()
        return box.width > 0 && (box.left < 0 || box.right > 390)
    }).map(e => e.outerHTML.slice(0, 80))"""
    # Charts follow the size of the window only later, so their canvases are left out.
    elements = page.locator("body *:not(canvas)")
    assert elements.evaluate_all(outside) == [], page.url
    page.set_viewport_size(size)


def undo_all(page):
    click(page, "Undo…", "button")
    click(page, "Undo all later versions too…", "button")


def test_revert_one_load(c, console):
    c.create_table("u", "k INT, v INT", "UNIQUE")
    for label, body in (("good", "1\t1\n2\t1\n"), ("bad", "1\t2\n2\t2\n"), ("later", "2\t3\n")):
        c.load_ok("u", body, {"label": f"{label}-load"})
    page = console(c, "#/tables")
    for name in ("d.u", "bad-load"):
        click(page, name)
    click(page, "Undo…", "button")
    sees(page, "This skips 1 row that later versions wrote.")
    command = [word for word in page.inner_text("dialog pre").split() if word not in ("-W", "\\")]
    assert '{"_version":3,"k":2}' in tide.run(*command)
    click(page, "Revert version 2", "button")
    sees(page, "Reverts version")
    sees(page, "2 → 1")
    assert c.scan("u") == [["1", "1"], ["2", "3"]]
    page.go_back()
    sees(page, "1 → 2")
    click(page, "Undo…", "button")
    sees(page, "Version 4 has already reverted it.")
    expect(page.get_by_role("button", name="Revert version 2")).to_be_disabled()


@pytest.mark.parametrize("swap_before", ["the dialog", "the confirmation", "a restore"])
def test_undo_refuses_a_table_that_took_the_name(c, console, swap_before):
    for table in "s", "s2":
        c.create_table(table, "k INT, v INT", "UNIQUE")
        for k in 1, 2:
            c.load_ok(table, f"{k}\t1\n")
    page = console(c, "#/tables/d/s?version=2")
    sees(page, "1 inserted")
    if swap_before == "the confirmation":
        click(page, "Undo…", "button")
        sees(page, "Later loads stay.")
    c.sql("ALTER TABLE s REPLACE WITH TABLE s2", "d")
    if swap_before == "a restore":
        undo_all(page)
        sees(page, "now belongs to another table")
        expect(page.get_by_role("button", name="Restore version 1")).to_be_disabled()
    else:
        click(page, "Undo…" if swap_before == "the dialog" else "Revert version 2", "button")
        sees(page, "is no longer the one that was previewed")
    assert len(c.scan("s")) == len(c.scan("s2")) == 2


def test_a_sent_request_cannot_be_canceled(c, console):
    for value in "ab":
        c.load_ok("t", f"1\t{value}\n")
    page = console(c, "#/tables/d/t?version=2")
    click(page, "Undo…", "button")
    sees(page, "Later loads stay.")
    held = []
    page.route("**/_revert?*", lambda route: held.append(route))
    click(page, "Revert version 2", "button")
    expect(page.locator("dialog button:enabled")).to_have_count(0)
    for _ in range(3):
        page.keyboard.press("Escape")
    expect(page.get_by_role("dialog")).to_contain_text("The request has been sent")
    held[0].continue_()
    sees(page, "Reverts version")
    expect(page.locator(".selectable", has_text="undone").locator("td").first).to_have_text("2")


def test_a_version_says_what_it_did(c, console, tmp_path):
    c.create_table("p", "k INT, price INT, note STRING", "UNIQUE")
    c.load_ok("p", "1\t2\ta\n2\t2\ta\n3\t2\ta\n")
    (tmp_path / "p.csv").write_text("k,price,note\n1,180,a\n2,180,a\n3,3,a\n4,500,a\n")
    tide.run("tidegate", "load", "d.p", tmp_path / "p.csv", "--url", c.address())
    c.sql("ALTER TABLE d.p DROP COLUMN note")
    page = console(c, "#/tables/d/p?version=2")
    for condition, totals in ("price > 100", "1 inserted, 2"), ("price < 100", "0 inserted, 3"):
        enter(page, "Condition", condition)
        sees(page, f"{totals} updated, 0 deleted")
        sees(page, "2 → 180")
    expect(page.locator("body")).not_to_contain_text("[paths")
    page.goto("/ui#/tables/d/p?version=3")
    expect(page.locator("tr[aria-current]")).to_contain_text("dropped column note")
    expect(page.get_by_role("region", name="Version 3")).to_contain_text("dropped column note")
    expect(page.get_by_role("alert")).to_have_count(0)


def test_bad_rows_by_file_and_line(c, console, tmp_path):
    (tmp_path / "a.csv").write_text("k,v\n1,a\n")
    (tmp_path / "b.csv").write_text('k,v\n2,"b\nb"\nx,c\n3,d,extra\n')
    files = tmp_path / "a.csv", tmp_path / "b.csv"
    tide.run("tidegate", "load", "d.t", *files, "-l", "two", "--url", c.address(), status=1)
    rows = "".join(f"{k}\tv\n" for k in range(200_000))
    c.load("t", f"1\ta\nx\tb\n{rows}", {"label": "long", "exact": "true"})
    page = console(c, "#/failed-loads")
    expect(page.locator("td a")).to_contain_text(["long", "two"])
    expect(page.locator("body")).not_to_contain_text("(none)")
    page.get_by_role("row").filter(has_text="b.csv").get_by_role("link").click()
    expect(page.get_by_role("alert")).to_contain_text(re.compile(r"b\.csv: line 4: column\(k\)"))
    expect(page.locator("[data-title=Position]")).to_have_text(["line 4", "line 5"])
    expect(page.locator("[data-title=File]")).to_have_text([str(files[1])] * 2)
    sees(page, " of 3")
    page.go_back()
    click(page, "long")
    sees(page, re.compile("1 in the first [0-9,]+ rows. Reading stopped early"))


def test_late_error_and_a_typed_statement(c, console):
    c.load_ok("t", "".join(f"{k}\t{'v' * 40}\n" for k in range(60_000)))
    page = console(c, "#/sql")
    statement = f"SELECT v, {2**63 - 1} - 59990 + k FROM d.t"
    page.get_by_label("Statement").fill(statement)
    click(page, "Tables")
    sees(page, "Last change")
    page.go_back()
    expect(page.get_by_label("Statement")).to_have_value(statement)
    click(page, "Run", "button")
    expect(page.get_by_role("alert")).to_contain_text("out of range")


def test_a_refusal_is_not_retried(c, console):
    c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
    c.sql("GRANT SELECT_PRIV ON d.other TO ann")
    page = console(c, "#/tables/d/t", user="ann", password="pw")
    sees(page, "Access denied")
    expect(page.locator("body")).not_to_contain_text("Retrying")
    txn = c.load_ok("t", "1\ta\n", {"two_phase_commit": "true"})["TxnId"]
    headers = {"txn_id": txn, "txn_operation": "commit"}
    ann = tide.basic_auth("ann", "pw")
    response = tide.request(c.address(), "PUT", "/api/d/_stream_load_2pc", b"", headers, auth=ann)
    assert "LOAD_PRIV on the transaction's tables" in response.json()["msg"]


def test_undo_the_bad_load_of_the_playground(cluster, console):
    c = cluster(start=False)
    env = {"TIDEGATE_BIN": tide.BIN, "TMPDIR": c.top, "PORT_OFFSET": str(c.ports.offset)}
    output = tide.run(tide.SOURCE / "scripts/playground", c.folder, env=env)
    c.refresh()
    assert f"http://{c.address()}/ui" in output
    page = console(c)
    expect(page.get_by_text("All live")).to_have_count(2)
    refresh_until(page, "Loads and reads work.")
    plotted = (
        "cs => cs.filter(c => Chart.getChart(c).data.datasets"
        ".some(({data}) => data.some(p => p.y > 0))).length"
    )
    refresh_until(page, "charts", lambda: page.locator("canvas").evaluate_all(plotted) == 6)
    fits_a_phone(page)

    for name in ("Tables", "demo.orders", "price-update"):
        click(page, name)
    sees(page, "0 inserted, 5 updated, 0 deleted")
    sees(page, "5.05 → 505.00")
    if path := os.environ.get("CONSOLE_SCREENSHOT"):
        page.screenshot(path=path, full_page=True)
    fits_a_phone(page)
    undo_all(page)
    sees(page, "This also undoes 1 later version.")
    command = page.inner_text("dialog pre").split()

    c.sql("INSERT INTO demo.orders (id) VALUES (0)")  # the dialog did not warn of this one
    click(page, "Restore version 5", "button")
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("version is 8, not 7")
    click(page, "Cancel", "button")
    undo_all(page)
    sees(page, "This also undoes 2 later versions.")
    click(page, "Restore version 5", "button")
    sees(page, "505.00 → 5.05")
    expect(page.locator(".notice.bad")).to_have_count(0)
    assert "version 10 restores version 5" in tide.run(
        *(w for w in command if w not in ("-W", "\\"))
    )

    click(page, "Overview")
    sees(page, "All live")
    c.participants[2].kill()
    refresh_until(page, "no response from participant 3")
    refresh_until(page, "participant_down")
    for node in c.coordinators[1:]:
        node.kill()
    refresh_until(page, "No coordinator leads")
    fits_a_phone(page)


def test_rows_without_a_key_order(c, console):
    c.sql("CREATE TABLE d.x (t TIME PRIMARY KEY)")
    c.load_ok("x", "100:00:00\n", {"label": "times"})
    page = console(c, "#/tables/d/x")
    click(page, "times")
    click(page, "Rows")
    expect(page.locator(".rows td")).to_have_text(["100:00:00"])


def test_current_rows_of_a_table(c, console):
    c.load_ok("t", "".join(f"{k}\told\n" for k in range(150)))
    c.load_ok("t", "149\tnew\n")
    page = console(c, "#/tables/d/t")
    click(page, "Current rows")
    sees(page, "The first 100 rows in key order.")
    expect(page.locator(".rows tbody tr")).to_have_count(100)
    fits_a_phone(page)
    enter(page, "Condition", "k > 148")
    expect(page.locator(".rows td")).to_have_text(["149", "new"])

    c.sql("CREATE USER loader IDENTIFIED BY 'pw'")
    c.sql("GRANT LOAD_PRIV ON d.t TO loader")
    sees(
        console(c, "#/tables/d/t/rows", user="loader", password="pw"), "You may not read these rows"
    )


def test_load_that_a_check_rejected_is_listed(c, console, tmp_path):
    (tmp_path / "bad.csv").write_text("k,v\n-1,a\n")
    flags = "--label", "rejected", "--check", "SELECT * FROM t WHERE k < 0", "--url", c.address()
    tide.run("tidegate", "load", "d.t", str(tmp_path / "bad.csv"), *flags, status=1)
    page = console(c, "#/failed-loads")
    sees(page, "Aborted")
    click(page, "rejected")
    sees(page, "Load rejected")
    sees(page, "check failed: SELECT * FROM t WHERE k < 0")
    expect(page.get_by_label("Bad rows")).to_have_count(0)


def test_load_that_changed_a_value_is_listed(c, console):
    c.create_table("rounded", "k INT, v INT")
    c.load_ok(
        "rounded", "1\t2.75\n", {"label": "lossy", "comment": "the nightly run", "exact": "false"}
    )
    page = console(c, "#/failed-loads")
    sees(page, "Values changed")
    click(page, "lossy")
    sees(page, "column v: 1 value rounded")
    page.goto("/ui#/tables/d/rounded")
    click(page, "lossy")
    sees(page, "the nightly run")


def test_values_are_exact_and_inert(c, console):
    columns = "k BIGINT, `2` LARGEINT, `1` DECIMAL(38,10), __proto__ JSON, _op STRING, "
    c.create_table("x", columns + f"`<b>` STRING DEFAULT '{HOSTILE}' COMMENT '{HOSTILE}', n STRING")
    values = [str(2**63 - 1), str(-(2**127) + 1), "1234567890123456789012345678.0123456780"]
    values.append('{"n":9007199254740993}')
    row = dict(zip(["k", "2", "1", "__proto__", "_op"], [*values, 'a,"b"\n\u202ec']))
    c.load_ok("x", json.dumps(row), {"format": "json", "label": "javascript:alert"})
    c.load("t", f"{HOSTILE}\tv\n", {"label": "bad-row"})
    c.load("t", "1\tv\n", {"label": HOSTILE})
    c.load("%3Cimg%20src=x%3E", "1\tv\n")
    shown = [*values, r'a,"b"\n\u202ec', HOSTILE, "NULL"]

    page = console(c, "#/tables/d/x")
    click(page, "javascript:alert")
    expect(page.locator(".rows td")).to_have_text(["inserted", *shown])
    click(page, "Rows")
    expect(page.locator(".rows td")).to_have_text(shown)
    expect(page.locator(".rows th")).to_have_text([*row, "<b>", "n"])
    click(page, "Current rows")
    sees(page, "Latest version")
    expect(page.locator(".rows td")).to_have_text(shown)
    click(page, "Schema")
    expect(page.locator("pre")).to_contain_text(HOSTILE)
    click(page, "Failed loads")
    sees(page, "d.<img src=x>")
    sees(page, HOSTILE)
    page.goto("/ui#/tables/d/t")
    sees(page, "Request to completion")
    click(page, "bad-row")
    click(page, "Show 1 bad row")
    expect(page.locator("td.value")).to_have_text(HOSTILE + r"\tv")
    for text in "v", "":
        c.load_ok("t", f"1\t{text}\n", {"label": f"to-{text}"})
    click(page, "d.t")
    enter(page, "Label contains", "to-")
    click(page, "to-")
    sees(page, "v → empty")
    page.goto("/ui#/tables/d/<img src=x>")
    expect(page.get_by_role("alert")).to_contain_text("<img src=x>")

    # Even a mistake in the console could not inject markup.
    other = page.context.new_page()
    other.goto("/ui")
    with pytest.raises(Exception, match="TrustedHTML"):
        other.evaluate("document.body.innerHTML = '<b>'")


def test_timeline_pages_links_and_bars(c, console):
    outer = c.load_ok("t", "0\tslow\n", {"label": "outer", "two_phase_commit": "true"})["TxnId"]
    c.load_ok("t", "".join(f"{k}\tv\n" for k in range(1, 151)), {"label": "inner"})
    c.commit(outer)
    for version in range(3, 54):
        c.load_ok("t", f"1\tv{version}\n", {"label": f"load_{version}"})

    page = console(c, "#/tables/d/t?action=deltacommit")
    versions = page.locator(".selectable td:first-child")
    for newest, step in (53, "Older"), (28, "Older"), (3, "Newer"), (28, "Newer"), (53, "100"):
        expect(versions).to_have_text([str(v) for v in range(newest, 0, -1)][:25])
        click(page, step)
    expect(versions).to_have_count(53)
    page.goto("/ui#/tables/d/t?version=3")
    expect(versions).to_have_text(["3", "2", "1"])
    sees(page, "Version 3")
    edges = "bars => bars.map(b => [b.style.marginLeft, b.style.width].map(parseFloat))"
    after, outer, inner = [(x, x + w) for x, w in page.locator(".bar").evaluate_all(edges)]
    assert outer[0] < inner[0] < inner[1] < outer[1] < after[0]

    click(page, "inner")
    sees(page, "100 inserted")
    click(page, "Next page")
    sees(page, "50 inserted")
    enter(page, "Condition", "k > 147")
    sees(page, "3 inserted")
    page.reload()
    sees(page, "3 inserted")
    enter(page, "Go to version", "7")
    sees(page, "v6 → v7")
    expect(page.locator("tr[aria-current]")).to_contain_text("load_7")
    enter(page, "Label contains", "d_5")
    expect(versions).to_have_text(["53", "52", "51", "50", "5"])
    enter(page, "Go to time", "2001-02-03")
    sees(page, "Nothing matches")
    enter(page, "Go to version", "99")
    sees(page, "There is no version 99")
    c.sql("ALTER TABLE d.t RENAME COLUMN v w")
    c.sql("TRUNCATE TABLE d.t")
    for version, column, text in (
        ("54", "", "renamed column v to w"),
        ("55", "w", "100 deleted"),
        ("8", "v", "v8"),
    ):
        enter(page, "Go to version", version)
        sees(page, text)
        expect(page.locator(".rows th")).to_have_text(["Change", "k", column] if column else [])
    c.sql("CLEAN TABLE d.t KEEP 1")
    enter(page, "Go to version", "7")
    sees(page, "No longer retained")


def test_abort_a_stuck_transaction(c, console):
    c.load_ok("t", "1\ta\n", {"label": "fine", "two_phase_commit": "true"})
    begin = {"txn_operation": "begin", "label": "broken"}
    txn = tide.request(c.address(), "PUT", "/api/d/_stream_load_2pc", b"", begin).json()["txn_id"]

    def age(route):
        body = tide.request(c.address(), "GET", "/api/_transactions").json()
        for item in body["data"]["transactions"]:
            item["state_ms"] += 3600_000 * (item["txn"] == int(txn))
        route.fulfill(json=body)

    page = console(c, host="db.test")
    sees(page, "None stuck")
    page.route("**/_transactions", age)
    refresh_until(page, "1 stuck")
    click(page, "Transactions")
    rows = page.locator("tbody tr")
    expect(rows).to_have_text([re.compile("broken.*Stuck"), re.compile(r"fine.*PRECOMMITTED\d")])
    click(page, "Abort broken", "button")
    click(page, "Abort transaction", "button")
    expect(rows).to_have_count(1)
    assert [c.load_state("broken"), c.load_state("fine")] == ["ABORTED", "PRECOMMITTED"]


def precommit(c, label, loads):
    """Precommits a transaction with a load for each table in `loads`."""
    begin = {"txn_operation": "begin", "label": label}
    txn = tide.request(c.address(), "PUT", "/api/d/_stream_load_2pc", b"", begin).json()["txn_id"]
    for table, rows in loads.items():
        c.load_ok(table, rows, {"txn_id": txn, "two_phase_commit": "true"})
    assert c.end_txn(txn, "precommit")["status"] == "Success"
    return txn


def test_review_and_commit_a_waiting_load(c, console):
    c.create_table("u", "k INT NOT NULL, v STRING", key="UNIQUE")
    c.load_ok("t", "1\told\n")
    many = "".join(f"{k}\tx\n" for k in range(300))
    txn = precommit(c, "monday", {"t": f"1\tnew\n2\t{HOSTILE}\n", "u": many})
    page = console(c, "#/transactions")
    click(page, "Review monday")
    sees(page, "1 inserted, 1 updated, 0 deleted.")
    t, u = (page.get_by_role("region", name=f"d.{table}") for table in "tu")
    expect(t.locator("tbody tr")).to_have_text(["updated1old → new", f"inserted2{HOSTILE}"])
    expect(u.locator("tbody tr")).to_have_count(100)
    expect(u).to_contain_text(f"To see all: tidegate diff d.u --txn {txn}")
    fits_a_phone(page)

    # What the page shows is out of date once any of the tables has changed.
    c.load_ok("u", "1000\tlate\n")
    click(page, "Commit monday", "button")
    click(page, "Commit transaction", "button")
    sees(page, "abort it before you load its rows again")
    expect(page.locator("body")).not_to_contain_text("overwrite")
    assert c.load_state("monday") == "PRECOMMITTED"
    page.reload()
    sees(page, "1 inserted, 1 updated, 0 deleted.")
    click(page, "Commit monday", "button")
    click(page, "Commit transaction", "button")
    sees(page, "No open transactions")
    sees(page, f"Committed transaction {txn}.")
    assert c.scan("t")[0] == ["1", "new"] and len(c.scan("u")) == 301
    page.goto(f"/ui#/transactions/{txn}")
    sees(page, "not waiting for a commit")


def test_commit_of_an_overwrite_says_what_it_removes(c, console):
    c.load_ok("t", "1\ta\n2\tb\n")
    c.load_ok("t", "1\tc\n", {"label": "all", "overwrite": "true", "two_phase_commit": "true"})
    page = console(c, "#/transactions")
    click(page, "Review all")
    click(page, "Commit all", "button")
    expect(page.locator("dialog")).to_contain_text("all other rows of d.t are removed")


def test_review_of_many_tables_and_without_select_priv(c, console):
    tables = [f"t{i}" for i in range(6)]
    for table in tables:
        c.create_table(table, "k INT NOT NULL, v STRING", key="UNIQUE")
    first = precommit(c, "first", dict.fromkeys(tables, "1\tsecret\n"))
    second = precommit(c, "second", {"t": "1\tsecret\n"})
    page = console(c, f"#/transactions/{first}")
    expect(page.locator("tbody tr")).to_have_count(5)
    click(page, "Show difference", "button")
    expect(page.locator("tbody tr")).to_have_count(6)
    click(page, "Abort first", "button")
    click(page, "Abort transaction", "button")
    sees(page, "Open transactions")
    sees(page, f"Aborted transaction {first}.")
    assert c.load_state("first") == "ABORTED"

    c.sql("CREATE USER loader IDENTIFIED BY 'pw'")
    c.sql("GRANT LOAD_PRIV ON d.t TO loader")
    page = console(c, f"#/transactions/{second}", user="loader", password="pw")
    sees(page, "You may not read these rows")
    c.load_ok("t", "2\tlate\n")
    click(page, "Commit second", "button")
    page.get_by_role("checkbox").uncheck()
    click(page, "Commit transaction", "button")
    sees(page, "No open transactions")
    assert len(c.scan("t")) == 2


def test_empty_pages_and_an_outage(c, console):
    page = console(c, "/")
    sees(page, "All live")
    for fragment, text in {
        "transactions": "No open transactions",
        "jobs": "No Routine Loads",
        "failed-loads": "No recent failures",
        "failed-loads?load=1-1": "no longer listed",
        "tables/d/t": "Nothing has been loaded yet",
        "tables/d/t/schema": "k key",
        "tables/d/t/partitions": "Buckets",
        "tables/d/t/replicas": "1: healthy",
        "recycle-bin": "Nothing to recover",
        "sql": "No statements yet",
        "events?by=nobody": "No events",
        "overview/coordinator/1": "Leader",
        "overview/participant/9": "There is no participant 9",
        "nowhere": "No such page",
        "%ff": "Could not open this page",
        "tables?q=zebra": "Nothing matches",
        "tables": "Last change",
    }.items():
        page.goto(f"/ui#/{fragment}")
        sees(page, text)
        fits_a_phone(page)
    c.coordinators[0].kill()
    refresh_until(page, "No response from")
    expect(page.locator(".card .stale")).to_contain_text("d.t")
    c.coordinators[0].start()
    refresh_until(page, "the error is gone", lambda: page.get_by_role("alert").count() == 0)


def test_newer_continues_from_any_version(c, console):
    for _ in range(130):  # more than one search lists
        c.load_ok("t", "1\tv\n")
    page = console(c, "#/tables/d/t?version=2&action=deltacommit")
    sees(page, "Version 2")
    click(page, "Newer")
    versions = page.locator(".selectable td:first-child")
    expect(versions).to_have_text([str(v) for v in range(27, 2, -1)])


def test_tables_and_nodes_in_an_outage(cluster, console):
    c = cluster(1, 3)
    c.sql("CREATE DATABASE d")
    c.create_table("three", "k INT", replicas=3)
    c.create_table("two", "k INT", buckets=3, replicas=2)
    c.load_ok("three", "1\n2\n")
    page = console(c)
    version = tide.run("tidegate", "--version").split()[1]
    expect(page.get_by_role("cell", name=version, exact=True)).to_have_count(4)

    c.participants[2].kill()
    refresh_until(page, "participant_down")
    click(page, "Participant 3")
    expect(page.get_by_label("State")).to_contain_text("Down")
    status = page.get_by_label("Status", exact=True)
    cause = status.get_by_role("listitem").filter(has_text="participant 3")
    expect(cause).to_contain_text(re.compile("participant_down.*As a result.*tables_without_q"))
    expect(status).not_to_contain_text("node drop")
    expect(page.get_by_label("Tables")).to_contain_text("d.three")
    fits_a_phone(page)
    click(page, "runbook.md#participant-down")
    expect(page.get_by_label("Participant down")).to_contain_text("repaired automatically")
    click(page, "full")
    expect(page.get_by_label("Disk full").locator("code").first).to_be_visible()
    fits_a_phone(page)

    click(page, "Tables")
    names = page.locator("td a")
    expect(page.locator("td .bad")).to_have_text(["No quorum: loads fail"])
    expect(page.locator("td .warn")).to_have_text(["Works, 1 replica offline"])
    expect(names).to_have_text(["d.two", "d.three"])
    heading = page.get_by_role("link", name="Rows loaded")
    heading.focus()
    # The focus also returns if the new page is shown before its data arrives.
    page.evaluate("""() => {
        const send = fetch, released = new Promise((resolve) => (window.release = resolve));
        window.fetch = (...request) => released.then(() => send(...request));
    }""")
    page.keyboard.press("Enter")
    expect(names).to_have_count(0)
    page.evaluate("release()")
    expect(names).to_have_text(["d.three", "d.two"])
    expect(heading).to_be_focused()
    page.keyboard.press("Enter")
    expect(names).to_have_text(["d.two", "d.three"])
    click(page, "Degraded 1")
    expect(names).to_have_text(["d.three"])
    fits_a_phone(page)


def test_slow_participant(cluster, console):
    c = cluster(1, 3)
    slow = c.participants[1]
    disk = faults.FaultPage(slow)
    slow.stop()
    slow.start(env=disk.env)
    c.wait_ready()
    create_table(c)
    disk.delay_syncs(500)

    def is_left_out():
        c.load_ok("t", "1\ta\n")
        return "node_slow" in [p.get("caused_by") for p in c.status("/api/status")["problems"]]

    tide.wait_until("loads leave it out", is_left_out)
    page = console(c)
    refresh_until(page, "node_slow")
    sees(page, "1 slow")
    status = tide.request(c.address(), "GET", "/api/status").json()
    status["data"].update(reads="partial", repair={"replicas_left": 12, "seconds_left": 30})
    page.route("**/api/status", lambda route: route.fulfill(json=status))
    refresh_until(page, "Repair has 12 replicas left, for about 30")
    sees(page, "Reads partly fail.")
    sees(page, re.compile("a load waited .* for participant 2"))
    expect(page.get_by_label("Participants").locator("[data-title=Sync]").nth(1)).not_to_be_empty()
    expect(page.locator(".status code").first).to_have_text("tidegate node list")
    fits_a_phone(page)
    disk.delay_syncs(0)


def test_recycle_bin_events_and_users(c, console):
    c.load_ok("t", "1\told\n")
    for _ in range(2):
        c.sql("DROP TABLE d.t")
        c.create_table("t", "k INT")
    c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
    c.sql("GRANT LOAD_PRIV, SELECT_PRIV ON d.t TO ann")
    page = console(c, "#/recycle-bin")
    rows = page.locator("tbody tr")
    expect(rows).to_have_count(2)
    fits_a_phone(page)

    rows.last.get_by_text("Recover…").press("Enter")
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("is in use")
    fits_a_phone(page)
    page.get_by_role("dialog").get_by_label("Name").fill("old")
    page.keyboard.press("Enter")
    expect(rows).to_have_count(1)
    sees(page, "Recovered table d.t.")
    assert c.scan("old") == [["1", "old"]]

    rows.get_by_text("Purge…").press("Enter")
    page.keyboard.press("Enter")  # the focus is on Cancel
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert len(c.status("/api/_recycle_bin")["entries"]) == 1
    rows.get_by_text("Purge…").click()
    click(page, "Purge permanently", "button")
    sees(page, "Nothing to recover")

    # A browser resolves this name, so the request would be about the database.
    c.sql("CREATE DATABASE __restore_old")  # a backup may still have it
    c.sql("CREATE TABLE __restore_old.`.` (k INT)")
    c.sql("DROP TABLE __restore_old.`.`")
    rows.get_by_text("Purge…").click()
    click(page, "Purge permanently", "button")
    expect(page.get_by_role("alert")).to_contain_text("use the SQL page")
    click(page, "Cancel", "button")

    click(page, "Users")
    expect(rows).to_contain_text(["rootAdmin_priv", "annd.t: Select_priv, Load_priv"])
    fits_a_phone(page)
    rows.first.get_by_role("link").click()
    enter(page, "Object", "user:ann")
    expect(rows).to_contain_text(["grant", "create_user"])
    fits_a_phone(page)


def test_sql_and_its_history(c, console):
    c.load_ok("t", "".join(f"{k}\t{'v' * 6000}\n" for k in range(1500)))
    page = console(c, "#/sql")

    def run(statement, text):
        page.get_by_label("Statement").fill(statement)
        page.get_by_label("Statement").press("Control+Enter")
        sees(page, text)

    page.get_by_label("Database").fill("d")
    tricky = HOSTILE + '],"data":[{'
    exact = (
        f"SELECT {2**63 - 1} AS `<b>`, CAST(1.5 AS DECIMAL(9,2)), NULL, '{tricky}' AS `{tricky}`"
    )
    run(exact, "1 row in")
    expect(page.locator(".rows td")).to_have_text([str(2**63 - 1), "1.50", "NULL", tricky])
    expect(page.locator(".rows th").first).to_have_text("<b>")
    fits_a_phone(page)
    kept = {
        "SELECT k FROM t": "Only the first 1,000 rows",
        "SELECT concat(v, v) FROM t": re.compile(r"Only the first \d{3} rows"),
        "INSERT INTO t VALUES (0, 'v')": "1 row affected",
        "SHOW TABLES": "Tables_in_d",
    }
    kafka = "'kafka_broker_list' = '127.0.0.1:1', 'kafka_topic' = 'hunter2'"
    for statement, text in {
        **kept,
        "CREATE USER ann IDENTIFIED BY 'hunter2'": "Done in",
        "CREATE USER bob IDENTFIED BY 'hunter2'": "IDENTIFIED BY",
        "SET PASSWORD FOR ann = PASSWORD('hunter2')": "Done in",
        "SELECT missing FROM t WHERE v = 'hunter2'": re.compile("nknown column"),
        f"CREATE ROUTINE LOAD feed ON t FROM KAFKA ({kafka})": "Done in",
    }.items():
        run(statement, text)
    assert "hunter2" not in page.evaluate(
        "JSON.stringify([localStorage, sessionStorage, location])"
    )

    page.reload()
    expect(page.locator(".statement code")).to_have_text([*reversed(kept), exact])
    page.locator(".statement").first.press("Enter")
    page.keyboard.press("Control+Enter")
    sees(page, "Tables_in_d")
    click(page, "Clear", "button")
    assert page.evaluate("localStorage.length") == 0


def test_a_limited_user_over_tls(cluster, console):
    c = create_table(cluster(tls=True))
    c.create_table("secret", "k INT NOT NULL")
    c.load_ok("t", "1\tprivate\n", {"label": "first"})
    c.sql("CREATE USER ann IDENTIFIED BY 'pw'")
    c.sql("GRANT LOAD_PRIV ON d.t TO ann")
    page = console(c, user="ann", password="pw", host="https://127.0.0.1")
    expect(page.locator("#pages a")).to_have_text(
        ["Tables", "Transactions", "Jobs", "Failed loads", "Recycle bin", "SQL"]
    )
    expect(page.locator("td a")).to_have_text(["d.t"])
    click(page, "d.t")
    click(page, "first")
    sees(page, "You may not read these rows")
    expect(page.get_by_role("alert")).to_have_count(0)
    c.sql("GRANT SELECT_PRIV ON d.t TO ann")
    page.reload()
    sees(page, "private")
    undo_all(page)
    click(page, "Restore version 0", "button")
    expect(page.get_by_role("alert")).to_contain_text("_PRIV")
    c.sql("DROP TABLE d.secret")
    for fragment, text in {
        "overview/participant/1": "This page needs ADMIN_PRIV",
        "recycle-bin": "Nothing to recover",
        "users": "This page needs ADMIN_PRIV",
    }.items():
        page.goto(f"/ui#/{fragment}")
        sees(page, text)


@pytest.fixture
def other_site():
    """The port of a web server with only an error page."""
    handler = http.server.BaseHTTPRequestHandler
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield server.server_port
        server.shutdown()


# A browser sends Sec-Fetch-Site to loopback addresses, but only Origin to other plain HTTP hosts.
@pytest.mark.parametrize("host, attacker", [("127.0.0.1", "127.0.0.1"), ("db.test", "evil.test")])
def test_another_site_cannot_use_the_login(c, console, other_site, host, attacker):
    c.load_ok("t", "1\ta\n")
    victim = console(c, "#/tables", host=host)
    sees(victim, "d.t")
    origin = victim.evaluate("location.origin")
    page = victim.context.new_page()
    page.goto(f"http://{attacker}:{other_site}/")
    page.set_content(f"""<iframe src="{origin}/ui"></iframe>
        <a href="{origin}/ui#/tables" target=_blank>link</a>
        <form method=post action="{origin}/api/d/t/_restore?version=0"><button>form</button></form>""")
    assert page.frames[1].locator("#pages").count() == 0
    page.evaluate(
        """url => fetch(url, {method: "POST", mode: "no-cors", credentials: "include",
                              body: '{"stmt": "DROP TABLE d.t"}'}).catch(() => {})""",
        f"{origin}/api/query/internal",
    )
    with page.context.expect_page() as linked:
        click(page, "link")
    sees(linked.value, "d.t")
    click(page, "form", "button")
    sees(page, "Requests from other web sites are refused")
    assert c.scan("t") == [["1", "a"]]


def test_jobs(c, console, runs_kafka_client):
    source = "'kafka_broker_list' = '127.0.0.1:1', 'kafka_topic' = 'clicks'"
    c.sql(f"CREATE ROUTINE LOAD d.feed ON t FROM KAFKA ({source})")
    c.sql("PAUSE ROUTINE LOAD FOR d.feed")
    c.sql("LOAD LABEL d.backfill (DATA INFILE ('http://127.0.0.1:1/a.csv') INTO TABLE t)")
    typo = "'format' = 'json', 'jsonpaths' = '['"
    c.sql(f"CREATE ROUTINE LOAD d.typo ON t PROPERTIES ({typo}) FROM KAFKA ({source})")
    page = console(c)
    refresh_until(page, "2 paused")
    click(page, "Jobs")
    sees(page, "jsonpaths is not JSON")
    expect(page.get_by_text("Show bad rows")).to_have_count(0)
    expect(page.get_by_label("Routine Loads")).to_contain_text("feedclicksd.tPAUSED")
    expect(page.get_by_label("Broker Loads")).to_contain_text("backfill")
    c.sql("STOP ROUTINE LOAD FOR d.feed")
    refresh_until(page, "stopped by user 'root'")


def test_filter_finds_a_job_that_retries(c, console):
    c.sql(f"CREATE EXPORT d.fine ON t TO 'file://{c.folder}/exports/fine'")
    page = console(c, "#/jobs?q=retrying")
    sees(page, "Nothing matches")

    def with_error(route):
        statement = json.loads(route.request.post_data)["stmt"]
        result = c.sql(statement)
        if "EXPORT" in statement:
            names = [column["name"] for column in result["meta"]]
            result["data"][0][names.index("LastError")] = "the disk is busy"
        route.fulfill(json={"code": 0, "data": result})

    page.route("**/query/internal", with_error)
    refresh_until(page, "the disk is busy")
    page.unroute_all(behavior="ignoreErrors")


def test_exports(c, console):
    page = console(c, "#/jobs")
    sees(page, "No Exports")
    c.load_ok("t", "1\ta\n")
    location = f"file://{c.folder}/exports/t"
    c.sql(f"CREATE EXPORT d.lake ON t TO '{location}'")
    refresh_until(page, "1 of 1")
    cells = page.get_by_label("Exports").get_by_role("cell")
    size = re.compile(r"^[1-9].*B$")
    expect(cells).to_have_text(["lake", "d.t", location, "RUNNING", "1 of 1", "none", size, ""])
    c.sql("PAUSE EXPORT FOR d.lake")
    c.load_ok("t", "2\tb\n")
    refresh_until(page, "1 of 2")
    expect(cells.nth(3)).to_have_text("PAUSED")
    refresh_until(page, "the lag is shown", lambda: cells.nth(5).inner_text() != "none")
    fits_a_phone(page)
    c.sql("STOP EXPORT FOR d.lake")
    refresh_until(page, "stopped by user 'root'")
