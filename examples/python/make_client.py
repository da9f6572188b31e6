"""Generates the gRPC stubs on import, so that hold.py runs from a checkout.

A real application generates them once, at build time. See docs/clients/protocol.md.
"""
import importlib
import pathlib
import subprocess
import sys
import tempfile

API = pathlib.Path(__file__).resolve().parents[2] / "api"

with tempfile.TemporaryDirectory() as out:
    subprocess.run(["protoc", f"-I{API}", f"--python_out={out}", f"--grpc_out={out}",
                    "--plugin=protoc-gen-grpc=/usr/bin/grpc_python_plugin", "election_agent.proto"], check=True)
    sys.path.insert(0, out)
    pb = importlib.import_module("election_agent_pb2")
    services = importlib.import_module("election_agent_pb2_grpc")
    sys.path.remove(out)
