"""`scripts/bench --survey`: times every API and each of Ottla's own interfaces briefly, at two sizes.

Reading order: rows (what is timed), stage (what a row works with), run (the order and the time budget), report.
"""
