"""Gives each test a real nacre node, which it can kill and restart. The fixture `nacre` is a running `Node`."""

from .node import NacreError, Node

__all__ = ["NacreError", "Node"]
