"""The error of the kit."""


class NacreError(RuntimeError):
    """A node can't be started, has died, has refused a call, or has not reached a state in time."""
