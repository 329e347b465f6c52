"""The transition system that the model checker searches: global states, node transitions and property monitors."""
