"""A context that was made while nodes were imported trusts whom any other trusts, once it is used."""

import ssl

from gostore.launch.lazy_ca_certificates import defer_certificate_loading


def use(context):
    context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="example.org")


def test_certificates_are_read_at_the_first_use(monkeypatch):
    read = []
    monkeypatch.setattr(ssl.SSLContext, "load_default_certs", lambda context, *purpose: read.append(context))
    with defer_certificate_loading():
        context = ssl.create_default_context()
        assert context.verify_mode is ssl.CERT_REQUIRED
    assert read == []
    use(context)
    use(context)
    assert read == [context]
    assert type(context) is ssl.SSLContext


def test_a_context_that_checks_nobody_reads_them_later_too(monkeypatch):
    read = []
    monkeypatch.setattr(ssl.SSLContext, "load_default_certs", lambda context, *purpose: read.append(context))
    monkeypatch.setattr(ssl.SSLContext, "set_default_verify_paths", read.append, raising=False)
    with defer_certificate_loading():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_default_verify_paths()
    assert read == []
    use(context)
    assert read == [context]


def test_others_read_them_at_once(monkeypatch):
    read = []
    monkeypatch.setattr(ssl.SSLContext, "load_default_certs", lambda context, *purpose: read.append(context))
    with defer_certificate_loading():
        server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        server.load_default_certs(ssl.Purpose.CLIENT_AUTH)
    assert read == [server]
    context = ssl.create_default_context()
    assert read == [server, context]
