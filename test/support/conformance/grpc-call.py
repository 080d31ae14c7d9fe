"""Calls each port with grpcio, which requires ALPN in TLS. Usage: grpc-call.py CA_FILE PLAIN_PORT TLS_PORT..."""
import sys

import grpc

ca_file, plain_port, *tls_ports = sys.argv[1:]
options = [("grpc.enable_http_proxy", 0), ("grpc.ssl_target_name_override", "a.test")]
with open(ca_file, "rb") as file:
    credentials = grpc.ssl_channel_credentials(file.read())
channels = [grpc.insecure_channel(f"ipv4:127.0.0.1:{plain_port}", options)]
channels += [grpc.secure_channel(f"ipv4:127.0.0.1:{port}", credentials, options) for port in tls_ports]


def status_of(channel, method):
    try:
        channel.unary_unary(f"/test.Talk/{method}")(b"", timeout=50)
        return "OK"
    except grpc.RpcError as error:
        return error.code().name


for channel in channels:
    with channel:
        # The node refuses an unknown method with a response that has only trailers.
        print(status_of(channel, "Ask"), status_of(channel, "Absent"))
