"""The forms of an exam that ask about several short cases, in one module for each topic.

Every sheet has a case for each rule of its form, in a random order and with random numbers. A part asks about all cases
at once. A student who lacks one rule therefore loses at least half of the points, and a guess is rarely right.
"""
