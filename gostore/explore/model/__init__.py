"""The transition system that the model checker searches: global states, node transitions and property monitors.

The package is flat because the rules, their continuations and the monitors refer to each other.
"""
