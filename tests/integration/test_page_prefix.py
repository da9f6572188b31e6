"""The status page and the HTTP API under the path prefix of the files in deploy/proxies."""
import contextlib
import urllib.parse

import pytest
import requests

from harness.browser import Page, chromium  # noqa: F401
from harness.callers import Callers
from harness.secure import pki  # noqa: F401
from harness.shipped_proxy import ShippedProxy

NAMES = ["billing/invoices", "a b", "100%", "%2F", "a?b#c", "a//b", "a/../b", "€"]


class Site:
    """An agent that requires a token, behind a proxy with the option `prefix`."""

    def __init__(self, agents, directory, certificates, kind, options):
        self.callers = Callers(directory / "tokens", boss="admin *")
        self.ca = str(certificates / "ca.crt")
        tls = {"TLS_CERT": certificates / "server.crt", "TLS_KEY": certificates / "server.key"} if "tls" in options else {}
        agent = agents(AUTH_TOKENS_FILE=self.callers.path, **tls).spawn()
        agent.wait_for(agent.is_listening, "the agent to listen")
        # Each entry of nginx allows 1 s for a handshake, which a busy machine can exceed.
        self.proxy = ShippedProxy(kind, directory / kind, [agent.http_port] * (20 if kind == "nginx" else 1), options, certificates)

    def is_ready(self):
        with contextlib.suppress(requests.ConnectionError):
            return self.request("GET", "/readyz").ok

    def request(self, method, path, body=None):
        return requests.request(method, self.proxy.url + path, json=body, headers=self.callers.header("boss"), verify=self.ca, timeout=50)

    def elect(self, name):
        path = "/election/default/" + urllib.parse.quote(name, safe="")
        assert self.request("POST", "/elections-ui" + path, {"candidate": "ann", "term": 600000}).json()["elected"], name


@pytest.fixture(params=["nginx", "haproxy", pytest.param("traefik", marks=pytest.mark.thorough)])
def site(request, agents, tmp_path, pki, options):  # noqa: F811
    site = Site(agents, tmp_path, pki, request.param, options.split())
    request.addfinalizer(site.proxy.start().kill)
    site.proxy.wait_for(site.is_ready, "the proxy to reach the agent")
    return site


@pytest.mark.parametrize("options", ["prefix", "prefix tls prefix"])
def test_names_and_queries_pass_unchanged(site):
    for name in NAMES:
        site.elect(name)
    for prefix in "", "/elections-ui":
        assert [row["election"] for row in site.request("GET", prefix + "/elections").json()["leaders"]] == sorted(NAMES)
        assert len(site.request("GET", prefix + "/elections?prefix=billing%2F").json()["leaders"]) == 1
        assert site.request("GET", prefix + "/election/default/billing%2Finvoices").json()["leader"] == "ann"


@pytest.mark.parametrize("options", ["prefix"])
def test_the_redirect_to_the_page_keeps_the_query(site):
    for query in "", "?search=a%20b&kind=x":
        assert site.request("GET", "/elections-ui" + query).url == f"{site.proxy.url}/elections-ui/{query}"


@pytest.mark.thorough
@pytest.mark.xdist_group("page")
@pytest.mark.parametrize("options", ["prefix", "tls prefix"])
def test_the_page_works_under_the_prefix(site, chromium, request):  # noqa: F811
    chromium.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})  # Chromium has no option for a CA file.
    request.addfinalizer(lambda: chromium.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": False}))
    page = Page(chromium, site.proxy.url + "/elections-ui", site.callers.tokens["boss"])
    site.elect("billing/invoices")
    page.shows(**{"billing/invoices": "ann"})
    page.all("#rows a")[0].click()
    page.press("Force resign")
    page.confirm()
    page.reports("ann is no longer the leader")
    page.shows(**{"billing/invoices": "No leader"})
    urls = chromium.execute_script("return performance.getEntriesByType('resource').map(({ name }) => name)")
    assert urls and all(url.startswith(site.proxy.url + "/elections-ui/") for url in urls)


@pytest.mark.thorough
@pytest.mark.xdist_group("page")
@pytest.mark.parametrize("site, options", [("haproxy", "tls prefix")], indirect=["site"])
def test_every_tab_keeps_its_stream_over_http2(site, chromium, request):  # noqa: F811
    chromium.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})
    request.addfinalizer(lambda: chromium.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": False}))
    page = Page(chromium, site.proxy.url + "/elections-ui/", site.callers.tokens["boss"])
    # Windows that the page opens inherit its token.
    chromium.execute_script("window.others = [1, 2, 3, 4].map(() => open(location.href))")
    request.addfinalizer(lambda: chromium.execute_script("others.forEach((other) => other.close())"))
    page.until(lambda: chromium.execute_script("return others.every(({ document }) => document.getElementById('touch').innerText === 'Live')"), "the tabs")
    page.until(lambda: 'election_agent_streams{agent="election-agent",type="observe"} 5' in site.request("GET", "/metrics").text, "five streams")
