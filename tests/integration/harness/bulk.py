"""Fills a store with more rows than one page of a listing, at little cost."""
import json
import socket
import threading

JOB_RECORD = '{"invoked_at":"2026-01-02T03:00:00.000Z","finished_at":"2026-01-02T03:04:05.000Z","host":"db-1","candidate":"db-1.0a0b0c0d"}'


def pipeline(agent, requests):
    """Sends each (method, path, body) on one connection without waiting for its response. All must succeed."""
    bodies = [(method, path, json.dumps(body)) for method, path, body in requests]
    text = "".join(f"{method} {path} HTTP/1.1\r\nHost: test\r\nContent-Length: {len(body)}\r\n\r\n{body}" for method, path, body in bodies)
    text += "GET /livez HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n"
    with socket.create_connection(("127.0.0.1", agent.http_port), 120) as link, link.makefile("rb") as responses:
        # The agent stops reading while its responses are unread.
        threading.Thread(target=link.sendall, args=[text.encode()], daemon=True).start()
        output = responses.read()
    assert output.count(b"HTTP/1.1 200 ") == len(bodies) + 1, output[-2000:]


def elect_all(agent, names, term=600000):
    """Makes "a" the leader of each KIND/ELECTION."""
    pipeline(agent, [("POST", f"/election/{name}", {"candidate": "a", "term": term}) for name in names])


def store_job(agent, name, record, running=False):
    """Writes a job's record as a runner does. A running job keeps its leader."""
    elect_all(agent, [name])
    pipeline(agent, [("PUT", f"/elections/default/{name}/checkpoint", {"leader": "a", "value": json.dumps(record)})])
    if not running:
        pipeline(agent, [("DELETE", f"/election/{name}", {"leader": "a"})])


def record_jobs(agent, names):
    """Records a success for each KIND/ELECTION that "a" leads."""
    pipeline(agent, [("PUT", f"/elections/{name}/checkpoint", {"leader": "a", "value": JOB_RECORD}) for name in names])
