"""No program prints a password that a mistyped connection string has put into another field."""
import os
import subprocess

import pytest

from harness.program import BUILD

SECRET = "Plum7Kettle"
# The hosts are Unix sockets that do not exist, or a closed port.
STORES = [
    "host=/none;database=shop;username=shop;password={}",
    "host=/none;Pwd={}",
    "host=/none;pass={}",
    "host=/none;password:{}",
    "redis://127.0.0.1:1?master_name=main;pass={}",
    "host=/none user=shop;password={}",
    "host=/none dbname='shop; Password = {}'",
    "host=/none sslmode=require;password={}",
    "host=/none sslrootcert=/ca;sslpassword={}",
    "host=/none dbname=postgres://shop:{}@db/shop",
    "host=/none;password=a {}=b sslmodes=c",
    "postgres://127.0.0.1:1/shop;user=shop;password={}",
    "postgres://127.0.0.1:1/shop%3Bpassword%3D{}",
    "postgres://127.0.0.1:1/shop?user=shop;password={}",
    "postgres://127.0.0.1:1/shop?user=shop;password=a&{}",
    "postgres://127.0.0.1:1/shop?schema=shop;password={}",
    "postgres://127.0.0.1:1/shop?password:{}",
    "jdbc:postgresql://127.0.0.1:1/shop?connect_timeout=5;password={}",
    "redis://127.0.0.1:1,password={}",
    "redis://127.0.0.1:1/0;password={}",
    "redis://127.0.0.1:1?master_name=main;password={}",
    "redis://127.0.0.1:1?password%3D{}=x",
    "rediss://127.0.0.1:1?ssl_ca_certs=/ca;password={}",
    "unix:///none/redis.sock;password={}",
    "Host=/none;Password={}",
    "kubernetes:shop;password={}",
    "embedded:/none/db;password={}",
]
COMMANDS = [
    ["election-agent", "--check-config"], ["election-agent"], ["election-agent", "monitor"], ["election-agent", "exec", "--", "true"],
    ["electctl", "doctor"], ["electctl", "run", "job", "--", "true"],
]


def run(tmp_path, command, **variables):
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("EA_", "PG"))}
    done = subprocess.run([BUILD / command[0], *command[1:]], env={**environment, "EA_BIND": "127.0.0.1", **variables}, cwd=tmp_path,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=30)
    assert SECRET not in done.stdout, command
    return done


@pytest.mark.parametrize("store", STORES)
def test_a_store_with_a_misplaced_password_is_rejected(tmp_path, store):
    for command in COMMANDS:
        done = run(tmp_path, command, **{"EA_STORE" if command[0] == "election-agent" else "ELECTCTL_STORE": store.format(SECRET)})
        assert done.returncode > 0 and done.stdout, command
    run(tmp_path, ["election-agent", "--print-config"], EA_STORE=store.format(SECRET))


def test_a_dotnet_connection_string_gets_advice_that_works(tmp_path):
    for command in COMMANDS:
        done = run(tmp_path, command, **{"EA_STORE" if command[0] == "election-agent" else "ELECTCTL_STORE": f"Host=/none;Password={SECRET};"})
        assert done.returncode > 0 and "KEYWORD=VALUE pairs" in done.stdout, command
    assert run(tmp_path, ["election-agent", "--check-config"], EA_STORE=f"host=/none dbname=app password='{SECRET};'").returncode == 0


@pytest.mark.parametrize("variable", ["PGHOST", "PGUSER", "PGDATABASE", "PGSSLMODE"])
def test_a_variable_of_libpq_with_a_misplaced_password_is_rejected(tmp_path, variable):
    done = run(tmp_path, ["election-agent", "--check-config"], EA_STORE="port=1", **{variable: f"/none;password={SECRET}"})
    assert done.returncode == 78 and "seems to contain a password" in done.stdout


@pytest.mark.parametrize("store", [
    "host=/none password=a;password=b", "host=/none user=shop@server dbname=password", "host=/none application_name=worker:1@host",
    "host=/none options='-c app.jwt_secret=x -c password_encryption=md5'", "redis://:a;password=b@127.0.0.1:1", "unix:///run/secret/redis.sock",
])
def test_a_valid_store_that_resembles_one_is_accepted(tmp_path, store):
    done = run(tmp_path, ["election-agent", "--check-config"], EA_STORE=store)
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("text", ["host=/none;password={}", "127.0.0.1:1,password={}", "127.0.0.1:1;Pwd={}", "postgres://shop:{}@127.0.0.1:1"])
@pytest.mark.parametrize("command", [
    ["election-agent", "{}"], ["election-agent", "--driver={}"], ["election-agent", "--threads={}"], ["electctl", "{}"],
    ["electctl", "--host={}", "status"], ["elector", "--backend=agent", "--election=job", "--pod-name=a", "--agent={}"],
    ["elector", "{}"], ["elector", "--backend=agent", "--election=job", "--pod-name=a", "--agent=127.0.0.1:1", "--health-url={}"],
])
def test_a_connection_string_in_the_wrong_argument_is_not_quoted(tmp_path, command, text):
    assert run(tmp_path, [word.format(text.format(SECRET)) for word in command]).returncode > 0


def test_a_role_can_have_a_colon_and_an_at_sign(tmp_path):
    assert run(tmp_path, ["election-agent", "--check-config"], EA_STORE="host=/none user=corp:ann@example.com").returncode == 0
