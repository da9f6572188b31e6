"""No library alters metadata or a checkpoint silently. An invalid checkpoint is rejected. Go and Java replace invalid metadata
with a warning, and the others report an error."""
import sys

import pytest

from harness import sdk
from scenario import HERE

SOURCES = {"go": "truncated.go", "java": "Truncated.java"}

pytestmark = pytest.mark.thorough


def write_title(rig, language, removed, endpoint):
    """Returns the program's output once it has read its checkpoint."""
    program = rig.spawn(*sdk.program(language, HERE / "truncated" / SOURCES[language]), removed, ELECTION_ENDPOINTS=endpoint)
    program.wait_for(lambda: "exact:" in program.output, "the checkpoints", 60)
    return program.output


@pytest.mark.parametrize("language, removed, stored, warnings", [
    ("go", 0, "order \U0001F4E6", 0),
    ("go", 1, "order \ufffd\ufffd\ufffd", 1),
    ("java", 0, "order \U0001F4E6", 0),
    ("java", 1, "order ?", 1),
], ids=["go-whole", "go-truncated", "java-whole", "java-truncated"])
def test_a_checkpoint_that_is_truncated_inside_a_character_is_rejected(bare_rig, language, removed, stored, warnings):
    output = write_title(bare_rig, language, removed, bare_rig.agent.url)
    assert bare_rig.lease()["metadata"] == stored and output.count("metadata is not valid") == warnings
    assert bare_rig.agent.json("GET", "/elections/default/job/checkpoint")[1] == {"value": "previous" if removed else stored}
    assert output.count("rejected: ") == output.count("value: must be valid Unicode") == removed


@pytest.mark.parametrize("language", SOURCES)
def test_local_stores_invalid_text_exactly_with_a_warning(bare_rig, language):
    output = write_title(bare_rig, language, 1, "local://")
    assert output.count("value works only with local://") == 2 and "is not valid" not in output and "exact: true" in output


@pytest.mark.parametrize("language, command", [
    ("python", [sys.executable, "-Bc", r"from election_agent import Election; Election('job', metadata='\ud83d').run(print)"]),
    ("typescript", ["node", "-e", r"new (require('election-agent-client').Election)('job', { metadata: '\ud83d' }).run(() => {})"]),
], ids=["python", "typescript"])
def test_metadata_with_an_unpaired_surrogate_is_rejected(bare_rig, language, command):
    program = bare_rig.spawn(*command, cwd=sdk.library(language), ELECTION_ENDPOINTS=bare_rig.agent.url)
    assert program.ended(60) == 1 and "ConfigError" in program.output and "invalid Unicode" in program.output
