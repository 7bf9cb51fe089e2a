"""Code shared by the scripts. Tests may import it, but it must not import tests."""
