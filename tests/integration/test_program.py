"""The program as its operator sees it: settings, messages, exit codes, signals, logs, metrics."""
import fcntl
import json
import os
import re
import resource
import signal
import socket
import subprocess
import urllib.request

import pytest

from harness.agent import BUILD, SLOW, VARIANT, free_port, wait_for
from harness.program import exits

PROGRAM = str(BUILD / "election-agent")


def run(*args, cwd=None, **env):
    return subprocess.run([PROGRAM, *args], capture_output=True, text=True, timeout=20 * SLOW, cwd=cwd,
                          env={"PATH": os.environ["PATH"], **{k: v for k, v in os.environ.items() if "SAN_OPTIONS" in k}, **env})


def test_help_version_print_and_check(tmp_path):
    help_text = run("--help")
    assert help_text.returncode == 0 and "--grpc.port" in help_text.stdout and "EA_GRPC_PORT" in help_text.stdout
    assert re.match(r"election-agent \d+\.\d+\.\d+", run("--version").stdout)
    printed = run("--print-config", "--lease.min_term=300ms", EA_ENV="development")
    assert printed.returncode == 0 and "300ms" in printed.stdout and "50051" in printed.stdout
    file = tmp_path / "config.yaml"
    file.write_text(printed.stdout)
    again = run("--print-config", EA_CONFIG_FILE=str(file))
    # The comments say where a value came from, which differs.
    assert re.sub(r" *#.*", "", again.stdout) == re.sub(r" *#.*", "", printed.stdout)
    assert run("--check-config", EA_EMBEDDED_PATH=str(tmp_path / "data")).returncode == 0


@pytest.mark.parametrize("args, env, words", [
    (["--grpc.prot=1"], {}, ["grpc.prot", "grpc.port"]),
    (["--grpc.port=70000"], {}, ["grpc.port", "70000", "65535"]),
    ([], {"EA_LEASE_MIN_TERM": "fast"}, ["EA_LEASE_MIN_TERM", "fast"]),
    ([], {"EA_LEASE_MIN_TERM": "10ms"}, ["EA_LEASE_MIN_TERM", "100ms"]),
    ([], {"EA_REDIS_URLS": "redis://a,redis://b"}, ["redis.urls", "odd"]),
    ([], {"EA_TLS_CERT": "/x"}, ["tls.cert", "tls.key"]),
    ([], {"EA_ENV": "prod"}, ["EA_ENV", "production"]),
    ([], {"EA_ENV": "prod\x1b"}, ["EA_ENV", "prod"]),
])
def test_a_wrong_setting_is_named_with_what_would_be_right(args, env, words):
    result = run("--check-config", *args, **env)
    assert result.returncode == 78
    for word in words:
        assert word in result.stderr, result.stderr
    assert "\x1b" not in result.stderr


def test_an_unknown_variable_is_a_warning_only():
    result = run("--check-config", EA_SERVICE_PORT="80", EA_EMBEDDED_PATH=":memory:")
    assert result.returncode == 0 and "EA_SERVICE_PORT" in result.stderr


def test_a_file_wins_over_the_environment_and_a_flag_over_both(tmp_path):
    file = tmp_path / "agent.yaml"
    file.write_text("http:\n  port: 1111\n")
    assert "1111" in run("--print-config", EA_HTTP_PORT="2222", EA_CONFIG_FILE=str(file)).stdout
    assert "3333" in run("--print-config", "--http.port=3333", EA_HTTP_PORT="2222", EA_CONFIG_FILE=str(file)).stdout


def test_what_the_start_refuses_the_check_refuses(tmp_path):
    settings = [
        {"EA_REDIS_URLS": "redis://a?passwd=secret"},
        {"EA_REDIS_URLS": "redis://:se/cret@a"},
        {"EA_REDIS_URLS": "rediss://127.0.0.1:1", "EA_REDIS_TLS_CA": "missing.pem"},
        {"EA_REDIS_URLS": "redis://a", "EA_REDIS_MODE": "cluster", "EA_KEY_PREFIX": "{a}"},
        {"EA_DRIVER": "kubernetes"},
        {"EA_EMBEDDED_PATH": str(tmp_path / "missing" / "data")},
        {"EA_BIND": "192.0.2.1", "EA_EMBEDDED_PATH": ":memory:"},
    ]
    for env in settings:
        env = {"EA_BIND": "127.0.0.1", "EA_HTTP_PORT": "0", "EA_GRPC_ENABLE": "false", "EA_LOG_FORMAT": "text", **env}
        check, start = run("--check-config", cwd=tmp_path, **env), run(cwd=tmp_path, **env)
        assert check.returncode == start.returncode == 78, (env, check, start)
        assert "cret" not in check.stderr + start.stderr


def test_what_print_config_wrote_says_that_its_password_is_none(tmp_path):
    printed = run("--print-config", "--threads=1", EA_REDIS_URLS="redis://:my,secret@a", EA_BOGUS="1")
    assert "secret" not in printed.stdout + printed.stderr and "EA_BOGUS" in printed.stderr
    (tmp_path / "agent.yaml").write_text(printed.stdout)
    again = run("--check-config", "--config-file=agent.yaml", cwd=tmp_path)
    assert again.returncode == 78 and "masked" in again.stderr
    assert run("--check-config", "--config-file=agent.yaml", cwd=tmp_path, EA_REDIS_URLS="redis://:my,secret@a").returncode == 0


def test_a_configuration_from_a_pipe_counts(tmp_path):
    """As bash gives it: --config-file=<(envsubst <template). It can be read once."""
    read, write = os.pipe()
    os.write(write, b"driver: nonsense\n")
    os.close(write)
    result = subprocess.run([PROGRAM, f"--config-file=/dev/fd/{read}", "--http.port=0"], capture_output=True, text=True,
                            timeout=20 * SLOW, pass_fds=[read], env={"PATH": os.environ["PATH"]})
    os.close(read)
    assert result.returncode == 78 and "nonsense" in result.stderr


def test_a_configuration_from_a_pipe_is_not_lost_by_a_reload(agents):
    agent = agents(EMBEDDED_PATH=":memory:")
    read, write = os.pipe()
    os.write(write, b"log_level: debug\n")
    os.close(write)
    process = subprocess.Popen([PROGRAM, f"--config-file=/dev/fd/{read}"], env=agent.environment(), cwd=agent.directory,
                               stderr=subprocess.PIPE, text=True, pass_fds=[read])
    os.close(read)
    try:
        wait_for(agent.ready, "the agent to be ready")
        process.send_signal(signal.SIGHUP)
        assert any("not reloaded" in line for line in process.stderr)
        process.terminate()
        process.stderr.read()
        assert process.wait(20 * SLOW) == 0
    finally:
        process.kill()


@pytest.mark.parametrize("closed", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
def test_closed_standard_streams_do_not_matter(agents, closed):
    agent = agents(EMBEDDED_PATH=":memory:")
    process = subprocess.Popen(["bash", "-c", f'exec "{PROGRAM}" {closed}'], env=agent.environment(), cwd=agent.directory)
    try:
        wait_for(agent.ready, "the agent to be ready")
        process.terminate()
        assert process.wait(20 * SLOW) == 0
    finally:
        process.kill()


def test_a_log_that_nobody_reads_stops_no_election(agents):
    agent = agents(EMBEDDED_PATH=":memory:", LOG_FORMAT="text")
    read, write = os.pipe()
    fcntl.fcntl(write, fcntl.F_SETPIPE_SZ, 4096)
    process = subprocess.Popen([PROGRAM], env=agent.environment(), cwd=agent.directory, stderr=write)
    os.close(write)
    try:
        wait_for(agent.ready, "the agent to be ready")
        for _ in range(200):
            process.send_signal(signal.SIGUSR1)  # writes a line at least
            assert agent.http("GET", "/livez")[0] == 200
        os.read(read, 1 << 20)
        process.terminate()
        rest = b""
        while chunk := os.read(read, 1 << 20):
            rest += chunk
        assert re.search(rb"lines were lost because the log output was blocked lines=\d+", rest), rest[-2000:]
        assert process.wait(20 * SLOW) == 0
    finally:
        process.kill()
        os.close(read)


def test_a_busy_port_is_named(agents):
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        s.listen()
        agent = agents(GRPC_PORT=s.getsockname()[1]).spawn()
        assert agent.process.wait(20 * SLOW) == 75
        agent.reader.join()
        assert any(str(agent.grpc_port) in line for line in agent.log), agent.log
        agent.process = None


def test_sigterm_finishes_what_runs_and_ends_with_0(agents):
    agent = agents().start()
    agent.json("POST", "/election/job", {"candidate": "a", "term": 60000})
    agent.stop()
    assert agent.process.returncode == 0
    agent.start()
    assert agent.json("GET", "/election/job")[1]["leader"] == "a"


def test_sigterm_ends_idle_connections_at_once(agents):
    agent = agents(THREADS=2, SHUTDOWN_TIMEOUT="5m").start()
    idle = [socket.create_connection(("127.0.0.1", agent.http_port)) for _ in range(20)]
    for s in idle:
        s.sendall(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
        assert b"200" in s.recv(1000)
    agent.stop()
    assert all(s.recv(10) == b"" for s in idle)
    for s in idle:
        s.close()


def test_sighup_takes_over_what_can_change_and_says_what_needs_a_restart(agents, tmp_path):
    file = tmp_path / "agent.yaml"
    file.write_text("log_level: info\n")
    agent = agents(CONFIG_FILE=file).start()
    file.write_text("log_level: warning\nthreads: 7\n")
    agent.process.send_signal(signal.SIGHUP)
    wait_for(lambda: any("threads" in line and "restart" in line for line in agent.log), "the reload")
    file.write_text("log_level: debug\nlog_level: info\n")
    agent.process.send_signal(signal.SIGHUP)
    wait_for(lambda: any("not reloaded" in line for line in agent.log), "the refused reload")
    assert agent.ready()


def test_a_greater_limit_of_connections_takes_the_descriptors_it_needs(agents, tmp_path):
    file = tmp_path / "agent.yaml"
    file.write_text("limits: {connections: 100}\n")
    agent = agents(CONFIG_FILE=file).start()
    _, most = resource.prlimit(agent.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(agent.process.pid, resource.RLIMIT_NOFILE, (1024, most))
    file.write_text("limits: {connections: 2000}\n")
    agent.process.send_signal(signal.SIGHUP)
    wait_for(lambda: resource.prlimit(agent.process.pid, resource.RLIMIT_NOFILE)[0] > 2000, "more descriptors")


def test_sigusr1_writes_the_flight_recorder(agent):
    agent.process.send_signal(signal.SIGUSR1)
    wait_for(lambda: any('"flight"' in line for line in agent.log), "the flight recorder")


def test_log_lines_are_json_with_time_and_level_and_none_per_request(agents):
    agent = agents().start()
    for i in range(50):
        agent.json("POST", f"/election/e{i}", {"candidate": 'evil"\n\x1b', "term": 10000})
        agent.json("POST", f"/election/e{i}", {"candidate": "a", "term": 10000})
    agent.stop()
    events = [json.loads(line) for line in agent.log]
    assert all(re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", e["time"]) and e["level"] and e["message"] for e in events)
    assert len([event for event in events if event["message"] != "leader changed"]) < 20, agent.log


def test_metrics_count_what_happened(agent):
    agent.json("POST", "/election/k/job", {"candidate": "a", "term": 60000})
    agent.json("POST", "/election/k/job", {"candidate": "b", "term": 60000})
    agent.json("PATCH", "/election/k/job", {"leader": "a", "term": 60000})
    agent.json("GET", "/election/k/job")
    assert agent.metric("election_agent_request_duration_seconds_count", action="campaign", status="success") == 2
    assert agent.metric("election_agent_request_duration_seconds_count", action="extend_elected_term", status="success") == 1
    assert agent.metric("election_agent_request_duration_seconds_bucket", action="get_leader", le="+Inf") == 1
    assert agent.metric("election_agent_requests_in_flight", action="campaign") == 0
    assert agent.metric("election_agent_elections", kind="k") == 1
    assert agent.metric("election_agent_leader_changes_total", kind="k", reason="elected") == 1
    assert agent.metric("election_agent_unavailable_total") == 0
    assert agent.metric("election_agent_store_node_state", state="up") == 1
    assert agent.metric("election_agent_build_info") == 1
    assert agent.metric("process_resident_memory_bytes") > 1e6
    agent.json("DELETE", "/election/k/job", {"leader": "a"})
    assert agent.metric("election_agent_elections", kind="k") == 0
    assert agent.metric("election_agent_leader_changes_total", kind="k", reason="resigned") == 1


@pytest.mark.thorough
def test_promtool_accepts_the_page(agent):
    agent.json("POST", '/election/job', {"candidate": "a", "term": 60000})
    page = agent.http("GET", "/metrics")[2]
    result = subprocess.run(["promtool", "check", "metrics"], input=page, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


def test_the_admin_port_has_probes_and_metrics(agents):
    port = free_port()
    agents(ADMIN_PORT=port).start()
    for path in ("/livez", "/readyz", "/metrics"):
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=60) as response:
            assert response.status == 200


def test_a_unix_socket_serves_both_protocols(agents, tmp_path):
    import grpc

    from harness import proto
    pb, stubs = proto.load()
    path = tmp_path / "agent.sock"
    agent = agents(BIND=f"unix:{path}").spawn()

    def answers():
        return path.exists() and subprocess.run(["curl", "-sf", "--unix-socket", str(path), "http://x/readyz"], capture_output=True).returncode == 0
    wait_for(answers, "the socket to answer")
    with grpc.insecure_channel(f"unix:{path}") as channel:
        assert stubs.ElectionStub(channel).Campaign(pb.CampaignRequest(election="job", candidate="a", term=5000)).elected
    agent.stop()


def test_one_port_for_both(agents):
    import grpc

    from harness import proto
    pb, stubs = proto.load()
    port = free_port()
    agent = agents(GRPC_PORT=port, HTTP_PORT=port).start()
    with grpc.insecure_channel(agent.grpc_target) as channel:
        assert stubs.ElectionStub(channel).Campaign(pb.CampaignRequest(election="job", candidate="a", term=60000)).elected
    assert agent.json("GET", "/election/job")[1]["leader"] == "a"


def test_memory_of_its_own_at_rest_is_small(agents):
    agent = agents(EMBEDDED_PATH=":memory:").start()
    if VARIANT == "release":
        assert agent.memory() < 4 * 1024 * 1024
    else:
        assert agent.memory() > 0


def test_signals_that_keep_coming_do_not_change_how_it_ends(agents):
    agent = agents(THREADS=2).start()
    for _ in range(3):
        agent.json("POST", "/election/job", {"candidate": "a", "term": 60000})
    agent.process.send_signal(signal.SIGTERM)
    while not exits(agent.process, 0.0005):
        agent.process.send_signal(signal.SIGTERM)
    agent.reader.join()
    assert agent.process.returncode == 0, agent.log


def test_a_second_signal_interrupts_the_drain(agents):
    agent = agents(THREADS=2, SHUTDOWN_TIMEOUT="60s").start()
    with socket.create_connection(("127.0.0.1", agent.http_port)) as client:
        client.sendall(b"POST /election/job HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 100\r\n\r\n")
        assert b"100 Continue" in client.recv(1000)
        agent.signal(signal.SIGTERM)
        wait_for(lambda: not agent.is_listening(), "the drain to begin")
        agent.interrupt(signal.SIGTERM)
    assert "exiting without draining connections" in agent.output


@pytest.mark.skipif(VARIANT == "tsan", reason="ThreadSanitizer can lose a signal during startup; runs in the release build")
def test_an_agent_that_is_only_starting_ends_as_cleanly(agents):
    for _ in range(10):
        agent = agents(THREADS=2)
        agent.spawn()
        wait_for(lambda: agent.log, "its first word")
        agent.signal(signal.SIGHUP)
        agent.interrupt(signal.SIGTERM)
