"""The error and the warning of the kit."""


class NacreError(RuntimeError):
    """A node can't be started, has died, has refused a call, or has not reached a state in time."""


class NacreWarning(UserWarning):
    """A test proves less than it seems to. No filter turns this warning into an error."""
