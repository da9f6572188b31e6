"""Alembic drops every table in the application's schema that has no model. The default tables must not be among them."""
import pathlib

import pytest

import pypi
from harness import sdk
from harness.electctl import Electctl
from harness.pairs import postgres_for

MODELS = """import sqlalchemy
target_metadata = sqlalchemy.MetaData()
sqlalchemy.Table("orders", target_metadata, sqlalchemy.Column("id", sqlalchemy.Integer, primary_key=True))
"""


@pytest.mark.parametrize("options, survives", [((), True), (("--key-prefix=public.ela",), False)], ids=["default", "public"])
def test_autogenerate_and_upgrade(request: pytest.FixtureRequest, tmp_path: pathlib.Path, options: tuple[str, ...], survives: bool) -> None:
    """The second case shows that this migration would drop the tables."""
    server = postgres_for(request)

    def job_runs() -> bool:
        status, out, err = Electctl().run("run", "--store", server.url(), *options, "--once-per=7d", "backup", "--", "echo", "ran")
        assert status == 0, err
        return out == "ran\n"

    def alembic(*words: str) -> None:
        sdk.execute("alembic", *words, cwd=tmp_path, **pypi.variables())

    assert job_runs()
    server.sql("CREATE TABLE obsolete ()", user="app")
    alembic("init", "migrations")
    for name, old, new in (("alembic.ini", "driver://user:pass@localhost/dbname", server.url().replace("postgres:", "postgresql+psycopg:")),
                           ("migrations/env.py", "target_metadata = None", MODELS)):
        (tmp_path / name).write_text((tmp_path / name).read_text().replace(old, new))
    alembic("revision", "--autogenerate", "-m", "orders")
    alembic("upgrade", "head")
    [revision] = (tmp_path / "migrations/versions").glob("*.py")
    assert server.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1").split() == ["alembic_version", "orders"]
    assert ("ela_" not in revision.read_text(), not job_runs()) == (survives, survives)
