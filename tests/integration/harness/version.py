"""The product's version, as meson.build defines it. Tests import it instead of repeating it."""
import pathlib
import re

VERSION = re.search(r"^  version: '(.*)',$", (pathlib.Path(__file__).resolve().parents[3] / "meson.build").read_text(), re.M)[1]
