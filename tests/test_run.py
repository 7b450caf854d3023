# SPDX-License-Identifier: Apache-2.0
"""The test runner never reports a skip or a failure as a pass."""

import os
import threading

import pytest

import run

PYTHON_TESTS = """
import pytest
def test_fails(): assert 1 == 2
def test_skips(): pytest.skip("no widget")
def test_passes(): pass
"""
CMOCKA_OUTPUT = """
[       OK ] test_passes
[  SKIPPED ] test_skips
[  SKIPPED ] 1 test(s), listed below:
[  SKIPPED ] test_skips
"""


@pytest.mark.parametrize(
    ("strict", "summary"),
    [(False, "2 passed, 2 failed, 2 skipped"), (True, "2 passed, 4 failed, 0 skipped")],
)
def test_summary(tmp_path, capsys, strict, summary):
    (tmp_path / "test_sample.py").write_text(PYTHON_TESTS)
    (tmp_path / "output").write_text(CMOCKA_OUTPUT)
    (tmp_path / "CTestTestfile.cmake").write_text("add_test(a cat output)\nadd_test(b false)\n")
    report = run.Report(tmp_path, strict)
    run.pytest(report, "python", tmp_path, tmp_path, jobs=0)
    run.ctest(report, "c", tmp_path)
    capsys.readouterr()
    assert report.finish() == 1
    output = capsys.readouterr().out
    assert output.splitlines()[-1] == summary
    assert all(text in output for text in ("assert 1 == 2", "no widget", "test_skips"))


def test_failure_is_shown_despite_later_output(tmp_path):
    (tmp_path / "output").write_text(
        "[ RUN      ] first\nthe reason\n[  FAILED  ] first\n[ RUN      ] second\n"
        + "log line\n" * 100
        + "[       OK ] second\n"
    )
    (tmp_path / "CTestTestfile.cmake").write_text("add_test(a cat output no-such-file)\n")
    report = run.Report(tmp_path, strict=False)
    run.ctest(report, "c", tmp_path)
    assert "the reason" in report.failed[0][1]


def test_empty_suite_and_missing_tool_fail(tmp_path):
    report = run.Report(tmp_path, strict=False)
    run.pytest(report, "python", tmp_path, tmp_path, jobs=0)
    run.ctest(report, "c", tmp_path)
    report.check("linter", ["no-such-program"])
    assert [name for name, _ in report.failed] == ["python", "c", "linter"]


@pytest.mark.parametrize("builds", [True, False])
def test_later_stage_is_built_early_at_low_priority(tmp_path, monkeypatch, builds):
    def build(report, directory, *_, **__):
        report.step(directory, ["sh", "-c", f"nice >{tmp_path}/nice; {str(builds).lower()}"])
        built.set()
        return not report.failed

    built, priority = threading.Event(), os.nice(0)
    monkeypatch.setattr(run, "build", build)
    monkeypatch.setitem(run.STAGES, "slow", lambda report: report.passed.append(built.wait(60)))
    monkeypatch.setitem(run.STAGES, "asan", lambda report: report.passed.append(os.nice(0)))
    report = run.Report(tmp_path, strict=False)
    run.run_stages(report, ["slow", "asan"])
    assert int((tmp_path / "nice").read_text()) == min(priority + 19, 19)
    assert report.passed == ([True, priority] if builds else [True])
    assert report.finish() == (0 if builds else 1)
