"""Questions that ask for a node's next step, in one module for each algorithm.

A form draws inputs that the node can meet in a real execution, and runs the library's class on them for the key. It
first draws the case that the question is to show, so that no answer is much more frequent than another.

The algorithms are imported only when a question is drawn, because the students' wheel may omit them.
"""
