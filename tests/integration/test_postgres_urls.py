"""PostgreSQL connection strings as other drivers write them, and those that can never work."""
import os
import re
import shutil
import subprocess

import pytest

from harness import certificates
from harness.postgres import PASSWORD, UNPRIVILEGED, PgBouncer, Postgres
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
    "django": "postgis://app:{password}@127.0.0.1:{port}/app",
    "aws": "jdbc:aws-wrapper:postgresql://127.0.0.1:{port}/app?user=app&password={password}&useSSL=false",
    "r2dbc": "r2dbc:pool:postgresql://app:{password}@127.0.0.1:{port}/app?sslMode=DISABLE&applicationName=shop",
}


def agent_command(flag, store):
    done = subprocess.run([BUILD / "election-agent", flag], capture_output=True, text=True, timeout=60, env={"EA_STORE": store})
    assert PASSWORD not in done.stdout + done.stderr
    return done


def fails_with(store, *words, options=(), status=78):
    done = electctl("run", "--store", store, *options, "job", "--", "echo", "ran")
    assert (done.returncode, done.stdout) == (status, "") and all(word in done.stderr for word in words), done.stderr


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.repetition(quick="jdbc")
def test_connection_strings_of_other_drivers(postgres, on, prefix, form):  # noqa: F811
    store = FORMS[form].format(password=PASSWORD, port=postgres.port)
    agent = on(store).start()
    assert job_runs(store, "--redis-prefix", prefix, "--once", "--term", "10m") and leader_of(agent, "backup")
    assert agent_command("--print-config", store).returncode == 0


@pytest.mark.parametrize("parameter, named", [
    ("sslmode=on", "sslmode"), ("port=99999", "port"), ("connect_timeout=soon", "connect_timeout"),
    ("sslmode=require&sslrootcert=/missing.crt", 'sslrootcert "/missing.crt"'), ("sslidentity=client.p12", '"sslidentity"'),
    ("target_session_attrs=standby", "target_session_attrs"), ("service=missing", "service"), (f"password={PASSWORD}&shema=red", '"shema"'),
    ("ssl-mode=require", '"ssl-mode"'), ("socketFactory=x", '"socketFactory"'), ("sslfactory=my.Factory", '"sslfactory"'),
    ("TimeZone=UTC?sslmode=require", '"TimeZone"'), ("unix_sock=/cloudsql/shop/.s.PGSQL.5432", '"unix_sock"'),
    ("connectionInitSql=SET%20search_path%20TO%20shop", '"connectionInitSql"')])
def test_invalid_parameter_is_named_without_connecting(parameter, named):
    store = f"postgres://app:{PASSWORD}@127.0.0.1:1/app?{parameter}"
    done = agent_command("--check-config", store)
    assert done.returncode == 78 and named in done.stderr, done.stderr
    fails_with(store, named, status=2 if named.startswith('"') else 78)  # an unknown parameter is a usage error


def test_invalid_keyword_is_named():
    fails_with(f"host=127.0.0.1 port=1 password={PASSWORD} slmode=require", '"slmode"', status=2)
    fails_with("host=127.0.0.1 port=1 TimeZone= sslmode=require", '"TimeZone"', status=2)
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


def test_unknown_parameters_are_ignored_with_a_warning(postgres, on, prefix):  # noqa: F811
    names = ["pool_max_conns", "default_query_exec_mode", "TimeZone", "statement_timeout", "uselibpqcompat", "workaround",
             "logServerErrorDetail", "characterEncoding", "serverTimezone", "wrapperPlugins"]
    store = postgres.url() + "?" + "&".join(f"{name}=1" for name in names)
    assert [event["parameter"] for event in on(store).start().events() if "parameter" in event] == names
    keywords = f"host=127.0.0.1 port={postgres.port} TimeZone=Asia/Tokyo user=app password={PASSWORD}"
    for command in (["run", "job", "--", "true"], ["elect", "leader", "job"]):
        assert electctl("--store", keywords, "--key-prefix", prefix, *command).stderr.count("TimeZone") == 1
    assert agent_command("--check-config", FORMS["prisma"].format(password=PASSWORD, port=1)).stderr == ""


@pytest.mark.parametrize("query, warning, parameter", [
    ("reWriteBatchedInserts=true?schema=election", "contains another parameter", "reWriteBatchedInserts"),
    ("ApplicationName=shop?schema=election", "contains another parameter", "application_name"),
    ("currentSchema=election&schema=public", "more than once", "schema"),
    ("options=-csearch_path=election&schema=public", "more than once", "schema")])
@pytest.mark.repetition(quick="currentSchema")
def test_schema_without_effect_is_reported(postgres, on, prefix, query, warning, parameter):  # noqa: F811
    agent = on("jdbc:" + postgres.url() + "?" + query).start()
    warnings = [event for event in agent.events() if "parameter" in event]
    assert [(warning in event["message"], event["parameter"]) for event in warnings] == [(True, parameter)]
    assert postgres.sql(f"SELECT schemaname FROM pg_tables WHERE tablename = '{prefix}_epoch'") == "election"


@pytest.fixture(scope="module")
def tls():
    """A server that requires TLS. Its directory holds the certificates."""
    with Postgres() as server:
        certificates.make(server.directory, "IP:127.0.0.1")
        server.write("data/pg_hba.conf", "hostssl all all 127.0.0.1/32 md5\n")
        yield server.use_tls(server.directory / "server.crt", server.directory / "server.key").start()


def run_job(store, home, **env):
    return electctl("run", "--store", store, "job", "--", "true", HOME=str(home), **{k: str(v) for k, v in env.items()})


@pytest.mark.parametrize("query", ["sslmode=verify-full", "sslaccept=strict", "sslrootcert=system", "sslmode=require&sslrootcert=system",
                                   "sslmode=require&sslfactory=org.postgresql.ssl.DefaultJavaSSLFactory"])
@pytest.mark.repetition(quick="verify-full")
def test_server_is_verified_with_the_cas_of_the_system(tls, tmp_path, query):
    store = f"{tls.url()}?{query}"
    trusted = run_job(store, tmp_path, SSL_CERT_FILE=tls.directory / "ca.crt")
    assert (trusted.returncode, trusted.stderr) == (0, "")
    untrusted = run_job(store, tmp_path, SSL_CERT_FILE=tls.directory / "other-ca.crt")
    assert untrusted.returncode == 78 and "certificate verify failed" in untrusted.stderr
    misnamed = run_job(store + "&host=db.invalid&hostaddr=127.0.0.1", tmp_path, SSL_CERT_FILE=tls.directory / "ca.crt")
    assert misnamed.returncode == 78 and "does not match host name" in misnamed.stderr


def test_system_cas_replace_no_configured_ca(tls, tmp_path):
    def error(query, **env):
        done = run_job(f"{tls.url()}?{query}", tmp_path, **{"SSL_CERT_FILE": tls.directory / "ca.crt", **env})
        assert done.returncode == 78
        return done.stderr

    assert "root certificate file" in error("sslmode=verify-ca")
    assert re.search("verify failed|has no CA certificates", error("sslmode=verify-full", SSL_CERT_FILE=""))  # the real CA file
    assert "cannot read SSL_CERT_FILE" in error("sslmode=verify-full", SSL_CERT_FILE="/missing.crt")
    assert "verify failed" in error("sslmode=verify-full", PGSSLROOTCERT=tls.directory / "other-ca.crt")
    (tmp_path / ".postgresql").mkdir()
    shutil.copy(tls.directory / "other-ca.crt", tmp_path / ".postgresql/root.crt")
    assert "verify failed" in error("sslmode=verify-full")


def test_tls_settings_of_other_drivers(tls, postgres, tmp_path):  # noqa: F811
    for query, env in [("", {"PGSSLMODE": "no-verify"}), ("?sslmode=no-verify", {}), ("?useSSL=true", {}), (f"?sslcert={tls.directory}/ca.crt", {})]:
        assert run_job(tls.url() + query, tmp_path, **env).returncode == 0
        assert "does not support SSL" in run_job(postgres.url() + query, tmp_path, **env).stderr
    assert "verify failed" in run_job(f"{tls.url()}?sslcert={tls.directory}/other-ca.crt", tmp_path).stderr
    assert "verify failed" in run_job(tls.url() + "?useSSL=true", tmp_path, PGSSLMODE="verify-full", SSL_CERT_FILE=tls.directory / "other-ca.crt").stderr


def test_home_directory_of_another_user(tls, tmp_path):
    program = shutil.copy(BUILD / "electctl", tls.directory)  # the build directory may be private
    (tmp_path / "home").mkdir(mode=0)
    done = subprocess.run([*UNPRIVILEGED, program, "run", "--store", tls.url() + "?sslmode=verify-full", "job", "--", "true"], cwd=tls.directory,
                          env={"PATH": os.environ["PATH"], "HOME": tmp_path / "home", "SSL_CERT_FILE": tls.directory / "ca.crt"},
                          capture_output=True, text=True, timeout=120)
    (tmp_path / "home").rmdir()
    # Under `make coverage`, this user cannot write the counters.
    assert (done.returncode, [line for line in done.stderr.splitlines() if not line.startswith("profiling:")]) == (0, [])
