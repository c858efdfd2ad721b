"""TLS and SCRAM settings of the Python clients, from the variables that `clients` describes."""

import os
import ssl

CA, KEY = os.environ.get("TLS_CA"), os.environ.get("TLS_KEY")
USER, PASSWORD = os.environ.get("SCRAM_USER"), os.environ.get("SCRAM_PASSWORD")
MECHANISM = "SCRAM-SHA-512"
PROTOCOL = "SASL_SSL" if USER else "SSL"


def librdkafka() -> dict[str, object]:
    if not CA:
        return {}
    settings: dict[str, object] = {"security.protocol": PROTOCOL, "ssl.ca.location": CA}
    if KEY:
        settings |= {"ssl.key.location": KEY, "ssl.certificate.location": KEY}
    if USER:
        settings |= {"sasl.mechanism": MECHANISM, "sasl.username": USER, "sasl.password": PASSWORD}
    return settings


def keywords() -> dict[str, object]:
    """The arguments that kafka-python and aiokafka take."""
    if not CA:
        return {}
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(CA)
    if KEY:
        context.load_cert_chain(KEY)
    settings: dict[str, object] = {"security_protocol": PROTOCOL, "ssl_context": context}
    if USER:
        settings |= {"sasl_mechanism": MECHANISM, "sasl_plain_username": USER, "sasl_plain_password": PASSWORD}
    return settings
