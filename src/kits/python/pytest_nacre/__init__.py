"""Gives each test a real nacre node, which it can make fail.

The fixture `nacre` is a running `Node`, and `nacre_cluster` is a running `Cluster`.

A test may mock `subprocess.Popen`, `socket.socket` or `time.sleep`, or freeze the time. So the modules of this package
import such names directly, before any test runs, and read no clock.
"""

from .cluster import Cluster
from .errors import NacreError, NacreWarning
from .node import Node
from .registry import Instance, Registry

__all__ = ["Cluster", "Instance", "NacreError", "NacreWarning", "Node", "Registry"]
