"""The settings that a story gives to the clients through variables. See tests/interop/witness/one_port.py.

INTEROP_SERVER_HOST names the server's host, if that is not 127.0.0.1.
"""

import os

from v2.nacos import ClientConfigBuilder, GRPCConfig, TLSConfig


def settings_for(port, home):
    settings = ClientConfigBuilder().cache_dir(home).log_dir(home)
    address = f"{os.environ.get('INTEROP_SERVER_HOST', '127.0.0.1')}:{port}"
    if password := os.environ.get("NACRE_AUTH_ADMIN_PASSWORD"):
        settings.username("nacos").password(password)
    if os.environ.get("INTEROP_ONE_PORT"):
        settings.grpc_config(GRPCConfig(port_offset=0))
    if folder := os.environ.get("INTEROP_TLS"):
        # Without the scheme, the login is not encrypted.
        address = f"https://{address}"
        # The library can't connect without a certificate of its own, although the node asks for none.
        own = {"cert_file": f"{folder}/client.pem", "key_file": f"{folder}/client.key"}
        settings.tls_config(TLSConfig(enabled=True, ca_file=f"{folder}/node.pem", **own))
    return settings.server_address(address)
