"""PostgreSQL connection strings as other drivers write them, and those that can never work."""
import subprocess

import pytest

from harness import certificates
from harness.postgres import PASSWORD, PgBouncer, Postgres
from harness.program import BUILD
from test_postgres import on, postgres, prefix  # noqa: F401
from test_postgres_clients import electctl, job_runs
from test_redis import leader_of

pytestmark = pytest.mark.xdist_group("postgres urls")

FORMS = {
    "sqlalchemy": "postgresql+psycopg2://app:{password}@127.0.0.1:{port}/app",
    "jdbc": "jdbc:postgresql://127.0.0.1:{port}/app?user=app&password={password}&ssl=false&ApplicationName=a+b&currentSchema=public",
    "keywords": "host=127.0.0.1 port={port} dbname=app user=app password='{password}'",
    "prisma": "postgresql://app:{password}@localhost:{port}/app?schema=public&pgbouncer=true&connection_limit=1",
    "rails": "postgres://app:{password}@127.0.0.1:{port}/app?pool=5&encoding=unicode&prepared_statements=false&variables[x]=1",
}


def agent_command(flag, store):
    done = subprocess.run([BUILD / "election-agent", flag], capture_output=True, text=True, timeout=60, env={"EA_STORE": store})
    assert PASSWORD not in done.stdout + done.stderr
    return done


def fails_with(store, *words, options=(), status=78):
    done = electctl("run", "--store", store, *options, "job", "--", "echo", "ran")
    assert (done.returncode, done.stdout) == (status, "") and all(word in done.stderr for word in words), done.stderr


@pytest.mark.parametrize("form", FORMS)
def test_connection_strings_of_other_drivers(postgres, on, prefix, form):  # noqa: F811
    store = FORMS[form].format(password=PASSWORD, port=postgres.port)
    agent = on(store).start()
    assert job_runs(store, "--redis-prefix", prefix, "--once", "--term", "10m") and leader_of(agent, "backup")
    assert agent_command("--print-config", store).returncode == 0


@pytest.mark.parametrize("parameter, named", [
    ("sslmode=no-verify", "use sslmode=require"), ("sslmode=on", "sslmode"), ("port=99999", "port"), ("connect_timeout=soon", "connect_timeout"),
    ("sslmode=require&sslrootcert=/missing.crt", 'sslrootcert "/missing.crt"'), ("sslidentity=client.p12", '"sslidentity"'),
    ("target_session_attrs=standby", "target_session_attrs"), ("service=missing", "service"), (f"password={PASSWORD}&color=red", '"color"')])
def test_invalid_parameter_is_named_without_connecting(parameter, named):
    store = f"postgres://app:{PASSWORD}@127.0.0.1:1/app?{parameter}"
    done = agent_command("--check-config", store)
    assert done.returncode == 78 and named in done.stderr, done.stderr
    fails_with(store, named, status=2 if named.startswith('"') else 78)  # an unknown parameter is a usage error


def test_invalid_keyword_is_named():
    fails_with(f"host=127.0.0.1 port=1 password={PASSWORD} color=red", '"color"', status=2)
    fails_with(f"host=127.0.0.1 port=1 password=two {PASSWORD}", "single quotes", status=2)


@pytest.mark.thorough
def test_rejected_login_is_a_configuration_error(postgres, prefix):  # noqa: F811
    postgres.sql(f"CREATE ROLE {prefix} NOLOGIN PASSWORD '{PASSWORD}'; CREATE DATABASE {prefix}; REVOKE CONNECT ON DATABASE {prefix} FROM PUBLIC")
    fails_with(postgres.url(user=prefix), "not permitted to log in")
    fails_with(postgres.url(prefix), "permission denied for database", "CONNECT")
    fails_with(postgres.url("missing"), "does not exist")
    fails_with(postgres.url() + "?sslmode=require", "sslmode")
    fails_with(postgres.url() + "?schema=missing", "create the schema", options=["--redis-prefix", prefix])
    with PgBouncer(postgres) as pooler:
        ini = pooler.directory / "pgbouncer.ini"
        ini.write_text(ini.read_text().replace("* =", "app ="))
        fails_with(pooler.start().url("missing"), "no such database")


@pytest.mark.thorough
def test_hosts_from_variables_and_service_files(postgres, prefix, tmp_path):  # noqa: F811
    hosts, ports = "127.0.0.1,127.0.0.1", f"1,{postgres.port}"
    (tmp_path / "services").write_text(f"[db]\nhost={hosts}\nport={ports}\nuser=app\ndbname=app\n")
    assert job_runs("postgres://app@/app", "--redis-prefix", prefix, PGHOST=hosts, PGPORT=ports, PGPASSWORD=PASSWORD)
    assert job_runs("service=db", "--redis-prefix", prefix, PGSERVICEFILE=str(tmp_path / "services"), PGPASSWORD=PASSWORD)


@pytest.mark.thorough
def test_login_warning_is_not_printed(postgres, prefix):  # noqa: F811
    postgres.sql(f"CREATE DATABASE {prefix} OWNER app; ALTER DATABASE {prefix} SET default_text_search_config = 'missing'")
    done = electctl("run", "--store", postgres.url(prefix), "--wait", "60s", "job", "--", "true")
    assert done.returncode == 0 and "WARNING" not in done.stderr


@pytest.mark.thorough
def test_tls_options_verify_the_server(tmp_path):
    certificates.make(tmp_path, "IP:127.0.0.1")
    with Postgres() as server:
        url = server.use_tls(tmp_path / "server.crt", tmp_path / "server.key").start().url()
        for store in (url, url + "?sslmode=require"):
            assert job_runs(store, "--tls-ca", tmp_path / "ca.crt")
            fails_with(store, "certificate verify failed", options=["--tls-ca", tmp_path / "other-ca.crt"])
        for store in (url + "?sslmode=require&sslaccept=strict", url.replace("postgres://", "jdbc:postgresql://") + "?ssl=true"):
            fails_with(store.replace("127.0.0.1", "localhost") + f"&sslrootcert={tmp_path}/other-ca.crt", "certificate")
