"""What the scripts of a release share. The tests import it, and it imports nothing of theirs."""
