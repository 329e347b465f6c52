"""Questions that ask for an execution with a given outcome, or for the insight that there is none.

An outcome is three facts about the nodes. It leaves most of their state open, so it does not dictate the steps, and a
small scenario has hundreds of outcomes, so no memorized execution fits many sheets. Every key comes from the complete
state graph of the library's algorithm, with or without one of its classic mistakes.
"""
