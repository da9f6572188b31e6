"""The status page's files, as the agent serves them."""
import pathlib

WEB = pathlib.Path(__file__).parents[2] / "web"


def test_the_page_is_small_whole_and_cached_by_content(agents):
    agent = agents().start()
    files = sorted(WEB.iterdir())
    assert sum(file.stat().st_size for file in files) < 128 * 1024
    for file in files:
        path = "/" if file.name == "index.html" else f"/web/{file.name}"
        status, headers, body = agent.http("GET", path)
        assert status == 200 and body == file.read_text() and "default-src 'none'" in headers["content-security-policy"]
        assert "http" not in body.replace("http://www.w3.org/2000/svg", "").replace("localhost", "").replace("http:", "")  # nothing from outside
        assert agent.http("GET", path, headers={"if-none-match": headers["etag"]})[0] == 304
    assert agent.http("GET", "/web/none.js")[0] == 404
