"""Kerberos (SASL GSSAPI) with MIT's KDC on loopback: see `suite.py`."""
