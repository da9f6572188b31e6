""".ci/run, in a checkout whose stages are stand-ins."""
import re
import shutil
import subprocess

import pytest

from test_tour import ROOT

# Fails as the variables BROKEN (before any test) and FAILING (in a test) specify. The first counts are part of a test's output.
STAND_IN = """#!/bin/sh
name=$(basename "$0" .sh)${1:+ $*}
case $name in "deps build test "*) exit 0 ;; esac
echo "$name, CI=$CI, BUILD_WERROR=$BUILD_WERROR" >>calls
[ "$name" != "$BROKEN" ] || { echo "cannot start" >&2; exit "$STATUS"; }
[ "$name" != "deps optional" ] || exit 0
if [ "$name" = "$FAILING" ]; then failed=2; else failed=0; fi
echo "99 passed, 0 failed, 0 skipped"
echo "release, parallel: 7 passed, $failed failed, 1 skipped (120 s)"
echo "lint: 3 passed, 0 failed, 0 skipped (45 s)"
echo "10 passed, $failed failed, 1 skipped"
[ $failed = 0 ] || { echo "make: *** Error 1" >&2; exit 2; }
"""
# Stands in for the builds in the background.
CHRT = """#!/bin/sh
echo "$*" >background
exit 1
"""
README, FRAMEWORKS, REST = "fresh_root", "make test-frameworks", "make test-all TEST_ARGS=--rest"
SAMPLE = "make test-all TEST_ARGS=--sample"


@pytest.fixture
def ci(tmp_path):
    """Returns the result of .ci/run, and the stand-ins that it called."""
    for directory in ".ci", "tools":
        (tmp_path / directory).mkdir()
    shutil.copy(ROOT / ".ci/run", tmp_path / ".ci")
    for name, text in {**dict.fromkeys(["fresh_root.sh", "deps.sh", "make"], STAND_IN), "chrt": CHRT,
                       "git": "#!/bin/sh\necho false\n"}.items():
        (tmp_path / "tools" / name).write_text(text)
        (tmp_path / "tools" / name).chmod(0o755)
    (tmp_path / "calls").touch()

    def run(*stages, **variables):
        done = subprocess.run([tmp_path / ".ci/run", *stages], env={"PATH": f"{tmp_path}/tools:/usr/bin:/bin", **variables},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120)
        return done, [call.removesuffix(", CI=true, BUILD_WERROR=true") for call in (tmp_path / "calls").read_text().splitlines()]

    return run


def table(done):
    return re.findall(r"^(.*?) +(\d+)$", done.stdout.partition("Stage and pass")[2], re.M)


@pytest.mark.parametrize("stages, variables, calls, rows, status, counts", [
    ([], {}, [README, SAMPLE], ["readme", "sample"], 0, (20, 0, 2)),
    ([], {"FAILING": SAMPLE}, [README, SAMPLE], ["readme", "sample (failed)"], 2, (20, 2, 2)),
    (["--full"], {}, [README, FRAMEWORKS, REST], ["readme", "frameworks", "rest"], 0, (30, 0, 3)),
    (["frameworks"], {}, [FRAMEWORKS], ["frameworks"], 0, (10, 0, 1)),
    (["rest", "readme"], {}, [REST, README], ["rest", "readme"], 0, (20, 0, 2)),
    (["--full"], {"FAILING": FRAMEWORKS}, [README, FRAMEWORKS], ["readme", "frameworks (failed)"], 2, (20, 2, 2)),
    (["--full"], {"BROKEN": FRAMEWORKS, "STATUS": "2"}, [README, FRAMEWORKS], ["readme", "frameworks (failed)"], 2, (10, 1, 1)),
    (["--full"], {"BROKEN": README, "STATUS": "5"}, [README], ["readme (failed)"], 1, (0, 1, 0)),
    (["readme"], {"BROKEN": README, "STATUS": "77"}, [README, "deps optional", "make test"], ["readme"], 0, (10, 0, 1)),
    (["--full"], {"BROKEN": README, "STATUS": "77", "FAILING": "make test"}, [README, "deps optional", "make test"], ["readme (failed)"], 2, (10, 2, 1)),
])
def test_stages_run_until_one_fails(ci, stages, variables, calls, rows, status, counts):
    done, called = ci(*stages, **variables)
    assert (called, done.returncode) == (calls, status), done.stdout
    assert [title for title, _ in table(done) if not title.startswith(" ")] == [*rows, "total"]
    assert done.stdout.endswith("\n{} passed, {} failed, {} skipped\n".format(*counts))


@pytest.mark.parametrize("stages, expected", [(["--full"], True), (["readme", "rest"], False)])
def test_named_stages_do_not_compile_in_the_background(ci, tmp_path, stages, expected):
    assert ci(*stages)[0].returncode == 0
    assert (tmp_path / "background").exists() == expected


def test_the_table_has_the_passes_of_each_stage(ci):
    done, _ = ci("readme", "rest", FAILING=REST)
    passes = [("  release, parallel", "120"), ("  lint", "45")]
    assert table(done)[1:3] == table(done)[4:6] == passes
    assert "make: *** Error 1" in done.stdout


@pytest.mark.parametrize("name", ["unknown", "", "readme frameworks", "--help"])
def test_an_unknown_stage_is_rejected_before_any_runs(ci, name):
    done, called = ci("readme", name)
    assert (called, done.returncode, done.stdout) == ([], 2, f'unknown stage "{name}"; the stages are: readme sample frameworks rest\n')
